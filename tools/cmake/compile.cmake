# How sotto's sources are found and compiled. tools/library.bzl is the counterpart for Bazel.

block()
  set(CMAKE_TRY_COMPILE_TARGET_TYPE STATIC_LIBRARY)
  try_compile(is_current SOURCES "${PROJECT_SOURCE_DIR}/tools/compiler_check.cc" NO_CACHE
    OUTPUT_VARIABLE output)
  if(NOT is_current)
    string(REGEX MATCH "sotto needs [^\"]*" reason "${output}")
    message(FATAL_ERROR "${CMAKE_CXX_COMPILER} ${CMAKE_CXX_COMPILER_VERSION} cannot build sotto. "
      "${reason} Select another compiler with -DCMAKE_CXX_COMPILER.")
  endif()
endblock()

set(sotto_flags_fastbuild "")
set(sotto_flags_opt -O2 -DNDEBUG)
set(sotto_flags_asan -O1 -g1 -fsanitize=address,undefined -DSOTTO_SANITIZER)
set(sotto_flags_tsan -O1 -g1 -fsanitize=thread -DSOTTO_SANITIZER)
if(NOT DEFINED sotto_flags_${SOTTO_CONFIG})
  message(FATAL_ERROR "SOTTO_CONFIG is '${SOTTO_CONFIG}'. Use opt, fastbuild, asan or tsan.")
endif()
set(sotto_sanitizer ${sotto_flags_${SOTTO_CONFIG}})
list(FILTER sotto_sanitizer INCLUDE REGEX "^-fsanitize")

# The definitions of //tools/deps:asio. A program that passes an io_context needs them too.
set(sotto_definitions BOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING BOOST_ASIO_NO_DEPRECATED
    BOOST_ASIO_NO_TS_EXECUTORS BOOST_ASIO_NO_TYPEID)

set(sotto_generated "${PROJECT_BINARY_DIR}/generated")

# Sets `result` to the files that match the patterns, relative to the top of the tree.
function(sotto_glob result)
  list(TRANSFORM ARGN PREPEND "${PROJECT_SOURCE_DIR}/")
  file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE "${PROJECT_SOURCE_DIR}" ${ARGN})
  set(${result} ${files} PARENT_SCOPE)
endfunction()

# Splits the sources of each directory into unity units of about equal length, at most 20 each.
function(sotto_group_sources)
  set(directories "")
  foreach(source IN LISTS ARGN)
    cmake_path(GET source PARENT_PATH directory)
    string(MAKE_C_IDENTIFIER "${directory}" directory)
    list(APPEND directories ${directory})
    list(APPEND sotto_sources_in_${directory} "${source}")
  endforeach()
  list(REMOVE_DUPLICATES directories)
  foreach(directory IN LISTS directories)
    list(LENGTH sotto_sources_in_${directory} count)
    set(index 0)
    foreach(source IN LISTS sotto_sources_in_${directory})
      math(EXPR unit "${index} * ((${count} + 19) / 20) / ${count}")
      set_source_files_properties("${source}" PROPERTIES UNITY_GROUP ${directory}_${unit})
      math(EXPR index "${index} + 1")
    endforeach()
  endforeach()
endfunction()

# Adds the sources to the target, with sotto's compiler settings.
function(sotto_compile target)
  target_sources(${target} PRIVATE ${ARGN})
  sotto_group_sources(${ARGN})
  set_target_properties(${target} PROPERTIES
    CXX_STANDARD 23 CXX_EXTENSIONS OFF CXX_SCAN_FOR_MODULES OFF POSITION_INDEPENDENT_CODE ON
    UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  # -iquote comes before an enclosing project's include paths, which may have a "store/" too.
  target_compile_options(${target} PRIVATE
    "-iquote${PROJECT_SOURCE_DIR}" "-iquote${PROJECT_SOURCE_DIR}/gossip/include"
    "-iquote${sotto_generated}" -fexceptions
    -ffunction-sections -fstack-protector-strong ${sotto_flags_${SOTTO_CONFIG}})
  # Debian's Abseil includes <ciso646>, which has a #warning in GCC 16.
  target_compile_options(${target} PRIVATE -Wno-cpp)
  # gossip/base/worker_pool.cc has the reason for the second definition.
  target_compile_definitions(${target} PRIVATE
    _GLIBCXX_ASSERTIONS _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT)
  if(NOT PROJECT_IS_TOP_LEVEL)
    # The enclosing project's warning flags, such as -Werror, are meant for its own code.
    target_compile_options(${target} PRIVATE -w)
  endif()
endfunction()
