"""Code that a team has beside sotto. own_libraries.py adds it to the example daemon."""

WORKS = "the team's own code works"

FILES = {
    # sotto has internal headers with these two paths.
    "crypto/hkdf.h": "inline int OwnCrypto() { return 3; }\n",
    "store/schema.h": "inline int OwnStore() { return 4; }\n",
    "item.proto": 'syntax = "proto3";\npackage team;\nmessage Item { int32 count = 1; }\n',
    # This library does not depend on sotto, so it inherits none of sotto's definitions.
    "sibling.cc": """\
#include <boost/asio.hpp>

namespace asio = boost::asio;
using asio::ip::tcp;

// sotto instantiates the same templates of Asio.
static asio::awaitable<void> Connect(asio::io_context& io, bool& connected) {
  boost::system::error_code error;
  const auto token = asio::redirect_error(asio::use_awaitable, error);
  asio::steady_timer timer(io, std::chrono::milliseconds(1));
  co_await timer.async_wait(token);
  tcp::acceptor acceptor(io, {asio::ip::address_v4::loopback(), 0});
  tcp::socket client(io), server(io);
  co_await client.async_connect(acceptor.local_endpoint(), token);
  if (!error) co_await acceptor.async_accept(server, token);
  connected = !error;
}

bool SiblingConnects() {
  asio::io_context io;
  bool connected = false;
  asio::co_spawn(io, Connect(io, connected), asio::detached);
  io.run();
  return connected;
}
""",
    "team.cc": """\
#include <sotto/server.h>
#include <sotto/store.h>

#include <cstdio>

#include "crypto/hkdf.h"
#include "item.pb.h"
#include "store/schema.h"

bool SiblingConnects();

// Runs before the example's main.
static const int checked = [] {
  team::Item sent, received;
  sent.set_count(OwnCrypto() + OwnStore());
  const bool works = received.ParseFromString(sent.SerializeAsString()) &&
                     received.count() == 7 && SiblingConnects();
  return std::fputs(works ? "WORKS\\n" : "the team's own code failed\\n", stderr);
}();
""".replace("WORKS", WORKS),
}

BAZEL = """
genrule(
    name = "item",
    srcs = ["item.proto"],
    outs = ["item.pb.cc", "item.pb.h"],
    cmd = "$(location @protobuf//:protoc) --cpp_out=$(BINDIR) $<",
    tools = ["@protobuf//:protoc"],
)

cc_library(name = "sibling", srcs = ["sibling.cc"], deps = ["@boost.asio"], alwayslink = True)

cc_library(
    name = "team",
    srcs = ["crypto/hkdf.h", "store/schema.h", "team.cc", ":item"],
    deps = [":sibling", "@protobuf", "@sotto//:server"],
    alwayslink = True,
)
"""

# No find_package defines these targets. Each has its own include directory, as in a source build.
CMAKE_LIBRARIES = """
function(wrap target headers)
  string(MAKE_C_IDENTIFIER ${target} name)
  set(directory "${CMAKE_BINARY_DIR}/${name}")
  file(MAKE_DIRECTORY "${directory}")
  foreach(path IN LISTS headers)
    file(CREATE_LINK "${CONDA}/include/${path}" "${directory}/${path}" SYMBOLIC)
  endforeach()
  add_library(${name} INTERFACE)
  add_library(${target} ALIAS ${name})
  target_include_directories(${name} SYSTEM INTERFACE "${directory}")
  foreach(pattern IN LISTS ARGN ITEMS stdc++)
    file(GLOB libraries "${CONDA}/lib/lib${pattern}.so")
    target_link_libraries(${name} INTERFACE ${libraries})
  endforeach()
endfunction()

wrap(absl::status absl absl_*)
foreach(name cord flat_hash_map statusor str_format strings time)
  add_library(absl::${name} ALIAS absl__status)
endforeach()
wrap(Boost::asio boost)
wrap(Boost::beast "")
wrap(Boost::json "" boost_json boost_container)
wrap(OpenSSL::SSL openssl ssl crypto)
wrap(OpenSSL::Crypto openssl crypto)
wrap(SQLite::SQLite3 sqlite3.h sqlite3)
wrap(protobuf::libprotobuf "google;utf8_range.h;utf8_validity.h" protobuf)
target_compile_definitions(protobuf__libprotobuf INTERFACE PROTOBUF_USE_DLLS)
add_executable(protobuf::protoc IMPORTED)
set_target_properties(protobuf::protoc PROPERTIES IMPORTED_LOCATION "${CONDA}/bin/protoc")
include_directories(. "${CMAKE_BINARY_DIR}")
"""

CMAKE_TARGETS = """
add_custom_command(
  OUTPUT item.pb.cc item.pb.h
  COMMAND protobuf::protoc "-I${CMAKE_SOURCE_DIR}" --cpp_out=. item.proto)
add_library(sibling STATIC sibling.cc)
target_link_libraries(sibling Boost::asio)
add_library(catalog STATIC catalog.cc)
target_link_libraries(catalog sotto::sotto)
add_executable(catalogd file_database.cc item.pb.cc main.cc team.cc)
target_link_libraries(catalogd sibling catalog protobuf::libprotobuf sotto::server)
add_executable(catalog_test catalog_test.cc)
target_link_libraries(catalog_test catalog sotto::testing gtest_main gtest)
"""
