#include "gossip/base/socket_address.h"

#include <gtest/gtest.h>
#include <net/if.h>

#include <algorithm>

#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

TEST(SocketAddressTest, BothFormsOfAnIpv4AddressGiveTheSameEndpoint) {
  const Endpoint endpoint = *ParseEndpoint("10.0.3.11:7950");
  const sockaddr_in plain = ToSockaddrV4(endpoint);
  const sockaddr_in6 mapped = ToSockaddrV6(endpoint);
  EXPECT_EQ(FromSockaddr(reinterpret_cast<const sockaddr*>(&plain)), endpoint);
  EXPECT_EQ(FromSockaddr(reinterpret_cast<const sockaddr*>(&mapped)), endpoint);
  EXPECT_EQ(IpText(endpoint), "10.0.3.11");
}

TEST(SocketAddressTest, AnIpv6AddressLosesOnlyItsScope) {
  const Endpoint endpoint = *ParseEndpoint("[fe80::1]:7950");
  sockaddr_in6 address = ToSockaddrV6(endpoint);
  address.sin6_scope_id = 3;
  EXPECT_EQ(FromSockaddr(reinterpret_cast<const sockaddr*>(&address)), endpoint);
  EXPECT_EQ(IpText(endpoint), "fe80::1");
}

TEST(SocketAddressTest, AConnectedSocketReportsItsPeer) {
  const Endpoint loopback = *ParseIp("127.0.0.1");
  const Descriptor server = OpenSocketFor(loopback, SOCK_DGRAM);
  ASSERT_EQ(BindSocket(server.get(), loopback), 0);
  const Endpoint bound = LocalEndpoint(server.get()).value_or(Endpoint());
  ASSERT_EQ(bound.ip, loopback.ip);
  const Descriptor client = OpenSocketFor(bound, SOCK_DGRAM);
  EXPECT_EQ(PeerEndpoint(client.get()), std::nullopt);
  ASSERT_EQ(ConnectSocket(client.get(), bound), 0);
  EXPECT_EQ(PeerEndpoint(client.get()), bound);
}

TEST(SocketAddressTest, AUnixSocketHasNoEndpoint) {
  const Descriptor local(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  EXPECT_EQ(LocalEndpoint(local.get()), std::nullopt);
}

TEST(SocketAddressTest, TheInterfacesIncludeLoopbackWithItsNetmask) {
  const auto entries = ListInterfaces().value_or(std::vector<InterfaceEntry>());
  const auto loopback = std::ranges::find(entries, ParseIp("127.0.0.1"), &InterfaceEntry::ip);
  ASSERT_NE(loopback, entries.end());
  EXPECT_EQ(loopback->netmask, ParseIp("255.0.0.0"));
  EXPECT_NE(loopback->flags & IFF_LOOPBACK, 0U);
}

}  // namespace
}  // namespace sotto
