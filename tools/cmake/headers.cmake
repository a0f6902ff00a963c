# Writes the public headers in their installed layout, as tools/package/contents.py does.
# tools/cmake/cmake_test.py checks that the two agree.

# Leaves an unchanged file alone, so that nothing is recompiled.
function(sotto_write_if_changed path text)
  if(EXISTS "${path}")
    file(READ "${path}" old_text)
    if(old_text STREQUAL text)
      return()
    endif()
  endif()
  file(WRITE "${path}" "${text}")
endfunction()

# Writes <sotto/...> and all that these include.
function(sotto_write_public_headers destination)
  set(entry_directory tools/package/include/sotto)
  sotto_glob(pending "${entry_directory}/*.h")

  set(own_include "\n#include \"((cmd|crypto|gossip|store)/[^\"]+)\"")
  set(done "")
  while(pending)
    list(POP_FRONT pending header)
    if(header IN_LIST done)
      continue()
    endif()
    list(APPEND done "${header}")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${header}")
    file(READ "${PROJECT_SOURCE_DIR}/${header}" text)
    string(REGEX MATCHALL "${own_include}" included "${text}")
    list(TRANSFORM included REPLACE "${own_include}" "\\1")
    list(APPEND pending ${included})
    string(REGEX REPLACE "${own_include}" "\n#include \"sotto/\\1\"" text "${text}")
    string(REPLACE "${entry_directory}/" "" header "${header}")
    sotto_write_if_changed("${destination}/sotto/${header}" "${text}")
  endwhile()
endfunction()
