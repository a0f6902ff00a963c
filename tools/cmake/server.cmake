# sotto::server is gossip/server/.

sotto_glob(sotto_server_sources gossip/server/*.cc)

add_library(sotto_server STATIC)
set_target_properties(sotto_server PROPERTIES EXPORT_NAME server)
sotto_compile(sotto_server ${sotto_server_sources})
target_compile_definitions(sotto_server PRIVATE TOML_HEADER_ONLY=0)
target_include_directories(sotto_server SYSTEM PRIVATE "${SOTTO_TOML_INCLUDE_DIR}")
# The installed package names Boost.JSON by its path, so that find_package(sotto) needs no Boost.
# A target that the parent project builds has no such path.
set(sotto_json_library Boost::json)
get_target_property(sotto_json_is_imported Boost::json IMPORTED)
if(sotto_json_is_imported)
  get_target_property(sotto_json_library Boost::json LOCATION)
endif()
target_link_libraries(sotto_server
  PUBLIC sotto_library
  PRIVATE OpenSSL::SSL protobuf::libprotobuf "$<BUILD_INTERFACE:${sotto_server_boost}>"
          "$<INSTALL_INTERFACE:${sotto_json_library}>")

add_library(sotto::server INTERFACE IMPORTED GLOBAL)
target_link_libraries(sotto::server INTERFACE sotto_server)
