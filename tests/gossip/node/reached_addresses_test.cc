// Which datagrams show that a member is at an address.
#include "gossip/node/reached_addresses.h"

#include <gtest/gtest.h>

#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

class ReachedAddressesTest : public ::testing::Test {
 protected:
  ReachedAddressesTest() {
    for (const char* member : {"a", "b"}) NoteState(member, "_sotto/service/web");
  }

  bool NoteState(const std::string& member, const std::string& key) {
    return reached_.NoteState({member, 1, std::make_shared<StateEntries>(StateEntries{{key, ""}})});
  }

  // The member advertises the address that its ack comes from.
  std::optional<Ping> ReceiveAck(const std::string& member, const Endpoint& from, uint64_t nonce) {
    return reached_.NoteReceived(now_, member, from, from, {{Ack{.nonce = nonce}}, {}});
  }

  const Endpoint own_ = *ParseEndpoint("10.0.0.1:7950");
  const Endpoint other_ = *ParseEndpoint("10.0.0.2:7950");
  Instant now_;
  ReachedAddresses reached_;
};

TEST_F(ReachedAddressesTest, OnlyTheMembersAckOfItsChallengeCounts) {
  const Ping challenge = ReceiveAck("a", own_, 7).value();
  ReceiveAck("a", own_, 7);
  ReceiveAck("b", own_, challenge.nonce);
  EXPECT_FALSE(reached_.AddressOf("a"));
  EXPECT_FALSE(reached_.AddressOf("b"));
  EXPECT_FALSE(ReceiveAck("a", own_, challenge.nonce));
  EXPECT_EQ(reached_.AddressOf("a"), ParseIp("10.0.0.1"));
  EXPECT_FALSE(ReceiveAck("a", own_, 8));

  reached_.Expire(now_, [](const std::string&) { return true; });
  EXPECT_TRUE(reached_.AddressOf("a"));
  reached_.Expire(now_, [](const std::string&) { return false; });
  EXPECT_FALSE(reached_.AddressOf("a"));
}

TEST_F(ReachedAddressesTest, AMemberIsChallengedOnlyOnceItOffersAService) {
  EXPECT_TRUE(reached_.NeedsPackets("c"));
  EXPECT_FALSE(ReceiveAck("c", own_, 7));
  EXPECT_FALSE(NoteState("c", "color"));
  EXPECT_FALSE(reached_.NeedsPackets("c"));
  EXPECT_FALSE(ReceiveAck("c", own_, 8));
  EXPECT_TRUE(NoteState("c", "_sotto/service/web"));
  EXPECT_TRUE(reached_.NeedsPackets("c"));
  ReceiveAck("c", own_, reached_.Challenge(now_, "c", own_).value().nonce);
  EXPECT_TRUE(reached_.AddressOf("c"));
}

TEST_F(ReachedAddressesTest, AChallengeToOneAddressProvesNoOther) {
  const Ping challenge = ReceiveAck("a", own_, 7).value();
  ReceiveAck("a", other_, challenge.nonce);
  EXPECT_FALSE(reached_.AddressOf("a"));
}

TEST_F(ReachedAddressesTest, AnyPacketFromTheAdvertisedAddressCausesAChallenge) {
  EXPECT_FALSE(reached_.NoteReceived(now_, "a", own_, other_, {{Ack{.nonce = 7}}, {}}));
  EXPECT_TRUE(reached_.NoteReceived(now_, "a", own_, own_, {{Ping{7}}, {}}));
  EXPECT_FALSE(reached_.AddressOf("a"));
}

TEST_F(ReachedAddressesTest, ALostChallengeIsReplacedAfterAPause) {
  const Ping lost = ReceiveAck("a", own_, 7).value();
  EXPECT_FALSE(ReceiveAck("a", own_, 8));
  now_ = now_ + Duration::Seconds(3);
  EXPECT_NE(ReceiveAck("a", own_, 9).value().nonce, lost.nonce);
}

}  // namespace
}  // namespace sotto
