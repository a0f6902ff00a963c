# Finds the system's or the parent project's libraries, and reports all missing ones in one error.

# A project that includes sotto may link these targets too.
set(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL ON)
set(sotto_missing "")

# Records a missing dependency unless `found` names a target or a true variable.
macro(sotto_require found name debian_package)
  if(NOT TARGET ${found} AND NOT ${found})
    string(APPEND sotto_missing "  ${name} (Debian: ${debian_package})\n")
  endif()
endmacro()

# Sets `result` to those of the targets that sotto takes from the parent project.
function(sotto_from_parent result)
  set(targets "")
  foreach(target IN LISTS ARGN)
    if(SOTTO_PARENT_TARGETS AND TARGET ${target})
      message(STATUS "sotto uses the parent project's ${target}")
      list(APPEND targets ${target})
    endif()
  endforeach()
  set(${result} ${targets} PARENT_SCOPE)
endfunction()

# Sets `result` to the include directories of the parent's target. Without one, it calls find_path.
macro(sotto_find_headers result target)
  sotto_from_parent(sotto_header_target ${target})
  if(sotto_header_target)
    set(${result} "$<TARGET_PROPERTY:${target},INTERFACE_INCLUDE_DIRECTORIES>")
  else()
    find_path(${result} ${ARGN})
  endif()
endmacro()

# Sets `result` to the parent's targets for these Boost libraries. An installed Boost has one target
# for all headers. Boost's source tree has one for each library.
function(sotto_boost_from_parent result)
  set(targets ${sotto_parent_boost})
  list(GET targets 0 first)
  get_target_property(is_installed ${first} IMPORTED)
  foreach(name IN LISTS ARGN)
    if(TARGET Boost::${name})
      list(APPEND targets Boost::${name})
    elseif(NOT is_installed OR name STREQUAL "json")
      message(FATAL_ERROR
        "sotto needs Boost::${name} from the parent project, because a program can have only one "
        "Boost. Add ${name} to your Boost libraries before you add sotto.")
    endif()
  endforeach()
  set(${result} ${targets} PARENT_SCOPE)
endfunction()

find_package(Threads REQUIRED)

if(NOT TARGET absl::status)
  find_package(absl CONFIG QUIET)
endif()
sotto_require(absl::status "Abseil" libabsl-dev)

sotto_from_parent(sotto_parent_boost Boost::headers Boost::asio)
if(sotto_parent_boost)
  sotto_boost_from_parent(sotto_boost asio)
else()
  find_package(Boost 1.81 CONFIG QUIET)
  sotto_require(Boost_FOUND "Boost 1.81 or later" "libboost-dev, or libboost1.81-dev on Debian 12")
  set(sotto_boost Boost::headers)
endif()

sotto_from_parent(sotto_parent_openssl OpenSSL::SSL)
if(NOT sotto_parent_openssl)
  find_package(OpenSSL 3 QUIET)
  sotto_require(OpenSSL_FOUND "OpenSSL 3 or later" libssl-dev)
endif()
if(OPENSSL_VERSION MATCHES "^4\\.0\\.[0-2]$")
  message(WARNING
    "OpenSSL ${OPENSSL_VERSION} rejects node certificates that sotto issued before 0.4.0 "
    "(OpenSSL issue 32793). See docs/building.md before you join an existing cluster.")
endif()

# Only protobuf's own package knows that it needs Abseil from version 22. Debian does not ship it.
if(NOT TARGET protobuf::libprotobuf)
  find_package(Protobuf CONFIG QUIET)
endif()
if(NOT TARGET protobuf::libprotobuf)
  find_package(Protobuf MODULE QUIET)
endif()
sotto_require(protobuf::libprotobuf "protobuf" libprotobuf-dev)
sotto_require(protobuf::protoc "protoc" protobuf-compiler)

# CMake 4.3 renamed the target, and warns about the old name. A parent project can define either,
# and a project with an older CMake can use the installed library.
set(sotto_sqlite "$<IF:$<TARGET_EXISTS:SQLite3::SQLite3>,SQLite3::SQLite3,SQLite::SQLite3>")
sotto_from_parent(sotto_parent_sqlite SQLite3::SQLite3 SQLite::SQLite3)
if(NOT sotto_parent_sqlite)
  find_package(SQLite3 QUIET)
  sotto_require(SQLite3_FOUND "SQLite" libsqlite3-dev)
endif()

# The database clients are loaded at run time, so the build needs only their headers.
sotto_find_headers(SOTTO_LIBPQ_INCLUDE_DIR PostgreSQL::PostgreSQL
                   libpq-fe.h PATH_SUFFIXES postgresql pgsql)
sotto_require(SOTTO_LIBPQ_INCLUDE_DIR "libpq" libpq-dev)
find_path(SOTTO_MARIADB_INCLUDE_DIR mariadb_version.h PATH_SUFFIXES mariadb mysql)
sotto_require(SOTTO_MARIADB_INCLUDE_DIR "MariaDB Connector/C" libmariadb-dev)

if(SOTTO_SERVER OR SOTTO_PROGRAMS)
  if(sotto_parent_boost)
    sotto_boost_from_parent(sotto_server_boost beast json)
  else()
    find_package(Boost 1.81 CONFIG QUIET COMPONENTS json)
    set(sotto_server_boost Boost::json)
  endif()
  sotto_require(Boost::json "Boost.JSON" "libboost-json-dev, or libboost-json1.81-dev on Debian 12")
  sotto_find_headers(SOTTO_TOML_INCLUDE_DIR tomlplusplus::tomlplusplus toml++/toml.h)
  sotto_require(SOTTO_TOML_INCLUDE_DIR "toml++" libtomlplusplus-dev)
endif()

if(SOTTO_PROGRAMS)
  if(sotto_parent_boost)
    sotto_boost_from_parent(sotto_programs_boost algorithm)
  endif()
  find_path(SOTTO_CLI11_INCLUDE_DIR CLI/CLI.hpp)
  sotto_require(SOTTO_CLI11_INCLUDE_DIR "CLI11" libcli11-dev)
  find_path(SOTTO_MUSTACHE_INCLUDE_DIR kainjow/mustache.hpp)
  sotto_require(SOTTO_MUSTACHE_INCLUDE_DIR "kainjow Mustache" libkainjow-mustache-dev)
  find_path(SOTTO_LDNS_INCLUDE_DIR ldns/ldns.h)
  sotto_require(SOTTO_LDNS_INCLUDE_DIR "the headers of ldns" libldns-dev)
  find_library(SOTTO_LDNS_LIBRARY ldns)
  sotto_require(SOTTO_LDNS_LIBRARY "ldns" libldns-dev)
  find_library(SOTTO_CRYPT_LIBRARY crypt)
  sotto_require(SOTTO_CRYPT_LIBRARY "libxcrypt" libcrypt-dev)
endif()

if(sotto_missing)
  message(FATAL_ERROR
    "sotto cannot be built, because these dependencies were not found:\n${sotto_missing}"
    "Install them with their development files, or add their prefix to CMAKE_PREFIX_PATH. "
    "See ${PROJECT_SOURCE_DIR}/docs/building.md.")
endif()
