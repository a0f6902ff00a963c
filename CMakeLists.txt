# The CMake build of the library and the programs (docs/building.md). It needs no Bazel and installs
# no packages. The tests build only with Bazel.
cmake_minimum_required(VERSION 4.4)

file(STRINGS gossip/include/sotto/version.h sotto_version REGEX "^#define SOTTO_VERSION \"")
string(REGEX MATCH "[0-9.]+" sotto_version "${sotto_version}")
project(sotto VERSION ${sotto_version} LANGUAGES CXX)

option(SOTTO_PROGRAMS "Build sottod, sotto and sotto-web" ${PROJECT_IS_TOP_LEVEL})
option(SOTTO_SERVER "Build sotto::server, also without the programs" OFF)
option(SOTTO_INSTALL "Add sotto to `cmake --install`" ${PROJECT_IS_TOP_LEVEL})
option(SOTTO_PARENT_TARGETS "Use the libraries that the parent project has defined" OFF)
set(SOTTO_CONFIG opt CACHE STRING "opt: optimised; fastbuild: only your own flags; asan; tsan")

include(tools/cmake/dependencies.cmake)
include(tools/cmake/compile.cmake)
include(tools/cmake/library.cmake)
if(SOTTO_SERVER OR SOTTO_PROGRAMS)
  include(tools/cmake/server.cmake)
endif()
if(SOTTO_PROGRAMS)
  include(tools/cmake/programs.cmake)
endif()
if(SOTTO_INSTALL)
  include(tools/cmake/install.cmake)
endif()
