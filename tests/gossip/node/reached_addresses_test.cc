// Which datagrams show that a member is at an address.
#include "gossip/node/reached_addresses.h"

#include <gtest/gtest.h>

#include "gossip/base/endpoint_text.h"

namespace sotto {
namespace {

TEST(ReachedAddressesTest, OnlyTheMembersAckFromThePingedAddressCounts) {
  const Endpoint pinged = *ParseEndpoint("10.0.0.1:7950"), other = *ParseEndpoint("10.0.0.2:7950");
  ReachedAddresses reached;
  const auto exchange = [&](const std::string& member, const Endpoint& from, uint64_t nonce) {
    reached.NoteSent(Instant(), "a", pinged, {{Ping{7}}, {}});
    reached.NoteReceived(member, from, {{Ack{.nonce = nonce}}, {}});
    return reached.AddressOf(member);
  };
  EXPECT_FALSE(exchange("a", other, 7));
  EXPECT_FALSE(exchange("a", pinged, 8));
  EXPECT_FALSE(exchange("b", pinged, 7));
  EXPECT_EQ(exchange("a", pinged, 7), ParseIp("10.0.0.1"));
  reached.Expire(Instant(), [](const std::string&) { return true; });
  EXPECT_TRUE(reached.AddressOf("a"));
  reached.Expire(Instant(), [](const std::string&) { return false; });
  EXPECT_FALSE(reached.AddressOf("a"));
}

}  // namespace
}  // namespace sotto
