// Tests the bind address of the monitoring listener and the host names that it accepts.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "gossip/server/config/http_bind.h"
#include "gossip/server/http/host_names.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

TEST(HttpBind, ABarePortBindsToLoopback) {
  for (const char* text : {"7951", ":7951", "127.0.0.1:7951", "localhost:7951"}) {
    const auto endpoint = ParseHttpBind(text);
    ASSERT_TRUE(endpoint.ok()) << text << endpoint.status();
    EXPECT_EQ(ToString(*endpoint), "127.0.0.1:7951") << text;
  }
  for (const char* text : {"10.0.3.11:7951", "0.0.0.0:7951", "[::1]:7951"}) {
    const auto endpoint = ParseHttpBind(text);
    ASSERT_TRUE(endpoint.ok()) << text << endpoint.status();
    EXPECT_EQ(ToString(*endpoint), text);
  }
}

TEST(HttpBind, InvalidAddressesAreRejected) {
  for (const char* text : {"", "0", ":", ":0", "65536", "-1", "10.0.3.11", "10.0.3.11:0", "::1",
                           "::1:7951", "gw-1:7951", "eth0:7951", "*:7951", " 7951", "7951 "}) {
    EXPECT_EQ(ErrorCode(ParseHttpBind(text).status()), "ADDRESS_INVALID") << text;
  }
}

TEST(HttpBind, AHostIsANameOrAWildcardDomain) {
  EXPECT_TRUE(CheckHttpHost("gw-1.internal").ok());
  EXPECT_TRUE(CheckHttpHost("*.internal").ok());
  for (const char* name : {"", "*", "*.", "gw-*", "10.0.3.11", "gw-1:7951", "http://gw-1"}) {
    EXPECT_EQ(ErrorCode(CheckHttpHost(name)), "ADDRESS_INVALID") << name;
  }
}

TEST(HttpBind, DomainsComeFromTheNamesOfContacts) {
  EXPECT_THAT(DomainsOf({"gw-2.internal:7950", "gw-3.internal:7950", "10.0.3.12:7950", "gw-4:7950",
                         "[::1]:7950", "a.b.example:1"}),
              ::testing::ElementsAre("internal", "b.example"));
}

TEST(HostNames, AllowsOnlyConfiguredNamesLocalhostAndIpAddresses) {
  const HostNames names({"gw-1", "GW-1.Internal", "*.mesh.example"});
  for (const char* host :
       {"", "gw-1", "gw-1:7951", "GW-1.INTERNAL:7951", "gw-1.internal.:7951", "a.mesh.example",
        "a.b.mesh.example:1", "localhost:7951", "127.0.0.1:7951", "10.0.3.11", "[::1]:7951"}) {
    EXPECT_TRUE(names.Allows(host)) << host;
  }
  for (const char* host : {"evil.example", "evil.example:7951", "gw-1.evil.example", "mesh.example",
                           ".mesh.example", "xmesh.example", "gw-2", "gw-1.internal.evil.example",
                           "127.0.0.1.evil.example", ":7951", "[evil.example]", "["}) {
    EXPECT_FALSE(names.Allows(host)) << host;
  }
}

TEST(HostNames, OwnNamesIncludeShortAndQualifiedForms) {
  const auto names = NamesOfThisHost({"gw-1"}, {"internal"});
  EXPECT_THAT(names, ::testing::IsSupersetOf({"gw-1", "gw-1.internal"}));
  EXPECT_THAT(NamesOfThisHost({"gw-1.old"}, {"internal"}),
              ::testing::IsSupersetOf({"gw-1.old", "gw-1", "gw-1.internal"}));
}

}  // namespace
}  // namespace sotto
