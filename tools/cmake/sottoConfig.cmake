# find_package(sotto CONFIG) defines sotto::sotto, sotto::testing and, if built, sotto::server.
include(CMakeFindDependencyMacro)
find_dependency(absl CONFIG)
find_dependency(OpenSSL)
find_dependency(SQLite3)
find_dependency(Threads)
# Only protobuf's own package knows that it needs Abseil from version 22. Debian does not ship it.
if(NOT TARGET protobuf::libprotobuf)
  find_package(Protobuf CONFIG QUIET)
endif()
if(NOT TARGET protobuf::libprotobuf)
  find_dependency(Protobuf)
endif()
include("${CMAKE_CURRENT_LIST_DIR}/sottoTargets.cmake")
