# sotto::sotto is every source in crypto/, gossip/ and store/, except in server/ and testing/.
# sotto::testing is gossip/testing/.
include(CMakePackageConfigHelpers)

sotto_glob(sotto_sources crypto/*.cc gossip/*.cc store/*.cc)
sotto_glob(sotto_testing_sources gossip/testing/*.cc)
list(FILTER sotto_sources EXCLUDE REGEX "^gossip/(server|testing)/")

add_library(sotto_library STATIC)
set_target_properties(sotto_library PROPERTIES OUTPUT_NAME sotto EXPORT_NAME sotto)
sotto_compile(sotto_library ${sotto_sources})
target_compile_features(sotto_library PUBLIC cxx_std_20)
target_compile_definitions(sotto_library PUBLIC ${sotto_definitions})
target_include_directories(sotto_library SYSTEM
  INTERFACE "$<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/gossip/include>"
  PRIVATE "${SOTTO_LIBPQ_INCLUDE_DIR}" "${SOTTO_MARIADB_INCLUDE_DIR}")
target_link_options(sotto_library INTERFACE ${sotto_sanitizer})
target_link_libraries(sotto_library
  PUBLIC absl::cord absl::status absl::statusor absl::str_format absl::strings
  PRIVATE absl::flat_hash_map absl::time OpenSSL::SSL OpenSSL::Crypto protobuf::libprotobuf
          "${sotto_sqlite}" Threads::Threads ${CMAKE_DL_LIBS} "$<BUILD_INTERFACE:${sotto_boost}>")

sotto_glob(sotto_protos crypto/*.proto gossip/*.proto store/*.proto)
file(MAKE_DIRECTORY "${sotto_generated}")
set(sotto_message_sources "")
foreach(proto IN LISTS sotto_protos)
  string(REGEX REPLACE "proto$" "pb" stem "${sotto_generated}/${proto}")
  add_custom_command(
    OUTPUT "${stem}.cc" "${stem}.h"
    COMMAND protobuf::protoc -I. "--cpp_out=${sotto_generated}" "${proto}"
    DEPENDS "${proto}" protobuf::protoc
    WORKING_DIRECTORY "${PROJECT_SOURCE_DIR}"
    VERBATIM)
  list(APPEND sotto_message_sources "${stem}.cc")
endforeach()
set_source_files_properties(${sotto_message_sources} PROPERTIES COMPILE_OPTIONS -w)
add_custom_target(sotto_messages DEPENDS ${sotto_message_sources})
add_dependencies(sotto_library sotto_messages)
target_sources(sotto_library PRIVATE ${sotto_message_sources})

add_library(sotto_testing STATIC)
set_target_properties(sotto_testing PROPERTIES EXPORT_NAME testing)
sotto_compile(sotto_testing ${sotto_testing_sources})
target_link_libraries(sotto_testing PUBLIC sotto_library)
if(NOT SOTTO_INSTALL)
  set_target_properties(sotto_testing PROPERTIES EXCLUDE_FROM_ALL ON)
endif()

# These are imported targets and not aliases, so that a project can export a target that links them.
add_library(sotto::sotto INTERFACE IMPORTED GLOBAL)
target_link_libraries(sotto::sotto INTERFACE sotto_library)
add_library(sotto::testing INTERFACE IMPORTED GLOBAL)
target_link_libraries(sotto::testing INTERFACE sotto_testing)

# A later find_package(sotto) in the enclosing project finds these targets.
set(sotto_version_file "${CMAKE_FIND_PACKAGE_REDIRECTS_DIR}/sottoConfigVersion.cmake")
write_basic_package_version_file("${sotto_version_file}" COMPATIBILITY SameMajorVersion)
file(TOUCH "${CMAKE_FIND_PACKAGE_REDIRECTS_DIR}/sottoConfig.cmake")
