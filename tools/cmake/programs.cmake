# sottod, sotto and sotto-web, in bin/ of the build directory. All other sources in cmd/ form one
# archive, from which the linker takes what each program uses.

sotto_glob(sotto_page cmd/web/page/*)
add_custom_command(
  OUTPUT "${sotto_generated}/page_files.cc"
  COMMAND sh cmd/web/embed_page.sh ${sotto_page} > "${sotto_generated}/page_files.cc"
  DEPENDS cmd/web/embed_page.sh ${sotto_page}
  WORKING_DIRECTORY "${PROJECT_SOURCE_DIR}"
  VERBATIM)
add_custom_target(sotto_page DEPENDS "${sotto_generated}/page_files.cc")

sotto_glob(sotto_command_sources cmd/*.cc)
list(FILTER sotto_command_sources EXCLUDE REGEX "^cmd/manual/|^cmd/[^/]+/main\\.cc$")
add_library(sotto_commands STATIC "${sotto_generated}/page_files.cc")
add_dependencies(sotto_commands sotto_page)
sotto_compile(sotto_commands ${sotto_command_sources})
target_compile_definitions(sotto_commands PUBLIC TOML_HEADER_ONLY=0)
target_include_directories(sotto_commands SYSTEM PUBLIC
  "${SOTTO_CLI11_INCLUDE_DIR}" "${SOTTO_LDNS_INCLUDE_DIR}" "${SOTTO_MUSTACHE_INCLUDE_DIR}"
  "${SOTTO_TOML_INCLUDE_DIR}")
target_link_libraries(sotto_commands PUBLIC
  sotto_server ${sotto_server_boost} ${sotto_programs_boost} OpenSSL::SSL protobuf::libprotobuf
  "${SOTTO_CRYPT_LIBRARY}" resolv)

function(sotto_program name main)
  add_executable(${name})
  sotto_compile(${name} ${main})
  set_target_properties(${name} PROPERTIES
    UNITY_BUILD OFF RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin"
    INSTALL_RPATH_USE_LINK_PATH ON)
  target_link_libraries(${name} PRIVATE sotto_commands ${ARGN})
  target_link_options(${name} PRIVATE -pie LINKER:--gc-sections,--as-needed,-z,relro,-z,now)
endfunction()

sotto_program(sottod cmd/sottod/main.cc "${SOTTO_LDNS_LIBRARY}")
sotto_program(sotto cmd/sotto/main.cc)
sotto_program(sotto-web cmd/web/main.cc)
