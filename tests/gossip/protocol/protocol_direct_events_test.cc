// Direct delivery of user events: receipts, offers, and each reason to fall back to gossip.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include "gossip/testing/fake_signer.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

using testing::CoreDriver;
using testing::Inc;

class DirectEventsTest : public ::testing::Test {
 protected:
  DirectEventsTest() {
    for (const char* name : {"a", "b", "c"}) Join(name);
    d_.RunFor(Duration::Seconds(5));
    d_.Forget();
  }

  void Join(const std::string& name) {
    StatementDraft draft{StatementKind::kAlive, name, Inc(1)};
    d_.core.HandleStatement(d_.now, testing::FakeSign(draft, d_.Peer(name)));
    d_.Receive(name, {});
    d_.Answer(name);
  }
  StatementRef Send(const std::string& name = "deploy") {
    EXPECT_EQ(d_.SayEvent(name), SayVerdict::kOk);
    return d_.signed_statements.back();
  }
  static uint64_t Id(const StatementRef& event) { return PrefixOf(event->hash); }
  void Acknowledge(const std::string& from, const StatementRef& event) {
    d_.Receive(from, {{EventReceipt{Id(event)}}, {}});
  }
  StatementRef EventFromA(uint64_t lamport = 1, MemberGroup group = {}) const {
    testing::FakeProcess process = d_.Peer("a");
    process.group = std::move(group);
    return testing::FakeSaid(process, SaidEvent{"deploy", "", lamport}, Inc(1));
  }
  void ReceiveCopy(const StatementRef& event, uint32_t members = 4, const char* from = "a") {
    d_.Receive(from, {{DirectEvent{members}}, {event}});
  }
  // Runs for a second, and counts the packets so far that carry the event and are no direct copy.
  size_t TimesGossiped(const StatementRef& event) {
    d_.RunFor(Duration::Seconds(1));
    return static_cast<size_t>(std::ranges::count_if(d_.sent, [&](const CoreDriver::Sent& sent) {
      const Packet& packet = sent.packet;
      const bool is_copy =
          !packet.messages.empty() && std::holds_alternative<DirectEvent>(packet.messages[0]);
      return !is_copy && std::ranges::count(packet.statements, event) > 0;
    }));
  }
  // The ids on the ack for a ping of `from`.
  std::vector<uint64_t> OfferedTo(const std::string& from) {
    d_.sent.clear();
    d_.Receive(from, {{Ping{1}}, {}});
    for (const Message& message : d_.sent.at(0).packet.messages) {
      if (const auto* offer = std::get_if<EventOffer>(&message)) return offer->ids;
    }
    return {};
  }

  CoreDriver d_{{.capabilities = kCapabilityDirectEvents}};
};

TEST_F(DirectEventsTest, OnlyAnUnacknowledgedCopyIsRepeated) {
  const StatementRef event = Send();
  Acknowledge("a", event);
  Acknowledge("b", event);
  d_.RunFor(Duration::Millis(60));
  Acknowledge("c", event);
  EXPECT_EQ(TimesGossiped(event), 0u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>("a"), 1u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>("c"), 2u);
}

TEST_F(DirectEventsTest, SlowReceiptsCauseNoRetryWhileTheyKeepArriving) {
  const StatementRef event = Send();
  for (const char* name : {"a", "b", "c"}) {
    d_.RunFor(Duration::Millis(40));
    Acknowledge(name, event);
  }
  EXPECT_EQ(TimesGossiped(event), 0u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>(), 3u);
}

TEST_F(DirectEventsTest, ASilentMemberCausesGossipWhateverTheOthersAcknowledge) {
  const StatementRef event = Send();
  for (const char* name : {"a", "a", "a", "b"}) Acknowledge(name, event);
  Acknowledge("c", EventFromA());
  EXPECT_GT(TimesGossiped(event), 0u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>("c"), 4u);
}

TEST_F(DirectEventsTest, ALeavingSenderGossipsAtOnce) {
  const StatementRef event = Send();
  d_.core.Leave(d_.now);
  d_.Settle();
  EXPECT_GT(TimesGossiped(event), 0u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>("c"), 1u);
}

TEST_F(DirectEventsTest, TheAgentsEventsAreGossiped) {
  EXPECT_GT(TimesGossiped(Send("sotto:evicted")), 0u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>(), 0u);
}

TEST_F(DirectEventsTest, ABurstAndALargeClusterAreGossiped) {
  for (int i = 4; i < 256; ++i) Join("n" + std::to_string(i));
  for (int i = 0; i < 2; ++i) Send();
  const StatementRef third = Send();
  EXPECT_EQ(d_.SentMessages<DirectEvent>(), 2 * 255u);
  EXPECT_GT(TimesGossiped(third), 0u);
  Join("n256");
  d_.Forget();
  EXPECT_GT(TimesGossiped(Send()), 0u);
  EXPECT_EQ(d_.SentMessages<DirectEvent>(), 0u);
}

TEST_F(DirectEventsTest, AnEventBeyondAFullOfferIsGossiped) {
  for (uint64_t lamport = 1; lamport <= 48; ++lamport) ReceiveCopy(EventFromA(lamport));
  EXPECT_GT(TimesGossiped(Send()), 0u);
  EXPECT_EQ(OfferedTo("b").size(), 48u);
  d_.RunFor(Duration::Seconds(2));
  Send();
  EXPECT_EQ(d_.SentMessages<DirectEvent>(), 3u);
}

TEST_F(DirectEventsTest, EachCopyIsAcknowledgedAndOnlyGossipIsRelayed) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event);
  ReceiveCopy(event);
  EXPECT_EQ(d_.SentMessages<EventReceipt>("a"), 2u);
  EXPECT_EQ(TimesGossiped(event), 0u);
  d_.Tell("b", event);
  d_.RunFor(Duration::Seconds(5));
  const size_t relayed = TimesGossiped(event);
  EXPECT_GT(relayed, 0u);
  d_.Tell("c", event);
  EXPECT_EQ(TimesGossiped(event), relayed);
  EXPECT_EQ(d_.user_events.size(), 1u);
}

TEST_F(DirectEventsTest, ACopyIsRelayedIfItsSenderListsFewerMembers) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event, 3);
  EXPECT_GT(TimesGossiped(event), 0u);
}

TEST_F(DirectEventsTest, AThirdMemberCannotStopTheRelay) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event, 4, "b");
  EXPECT_GT(TimesGossiped(event), 0u);
  EXPECT_EQ(d_.SentMessages<EventReceipt>(), 0u);
}

TEST_F(DirectEventsTest, AnEventThatIsNotStoredIsNotAcknowledged) {
  ReceiveCopy(EventFromA(1, {"unknown", /*requires_rule=*/true}));
  ReceiveCopy(EventFromA(kLamportEnd - 1));
  EXPECT_EQ(d_.SentMessages<EventReceipt>(), 0u);
  for (uint64_t lamport = 1; lamport <= 100; ++lamport) ReceiveCopy(EventFromA(lamport));
  EXPECT_EQ(d_.user_events.size(), 64u) << "the rate limit";
  EXPECT_EQ(d_.SentMessages<EventReceipt>(), 64u);
}

TEST_F(DirectEventsTest, AForbiddenEventIsNeitherDeliveredNorPassedOn) {
  GroupRules rules;
  rules.Set("edge", GroupRule());
  d_.core.SetGroupRules(rules, {});
  const StatementRef event = EventFromA(1, {"edge", /*requires_rule=*/true});
  ReceiveCopy(event, 3);
  d_.Tell("b", event);
  d_.Receive("b", {{WantEvents{{Id(event)}}}, {}});
  EXPECT_EQ(TimesGossiped(event), 0u);
  EXPECT_TRUE(OfferedTo("b").empty());
  EXPECT_TRUE(d_.user_events.empty());
}

TEST_F(DirectEventsTest, ProbesOfferAnEventForTwoSecondsAfterTheRetries) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event);
  EXPECT_TRUE(OfferedTo("b").empty());
  d_.RunFor(Duration::Millis(150));
  EXPECT_EQ(OfferedTo("b"), std::vector{Id(event)});
  d_.RunFor(Duration::Millis(1'999));
  EXPECT_EQ(OfferedTo("b"), std::vector{Id(event)});
  d_.RunFor(Duration::Millis(1));
  EXPECT_TRUE(OfferedTo("b").empty());
}

TEST_F(DirectEventsTest, AnEventIsNotOfferedBackToTheMemberThatOfferedIt) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event);
  d_.RunFor(Duration::Seconds(1));
  d_.Receive("b", {{EventOffer{{Id(event)}}}, {}});
  EXPECT_TRUE(OfferedTo("b").empty());
  EXPECT_EQ(OfferedTo("c"), std::vector{Id(event)});
}

TEST_F(DirectEventsTest, OnlyAMissingEventIsRequested) {
  const StatementRef held = EventFromA();
  ReceiveCopy(held);
  d_.Receive("b", {{EventOffer{{Id(held)}}}, {}});
  EXPECT_EQ(d_.SentMessages<WantEvents>(), 0u);
  d_.Receive("b", {{EventOffer{{Id(held), 7}}}, {}});
  EXPECT_EQ(d_.sent.back().packet.messages, std::vector<Message>{WantEvents{{7}}});
  for (int i = 0; i < 1'000; ++i) d_.Receive("b", {{EventOffer{{7}}}, {}});
  EXPECT_EQ(d_.SentMessages<WantEvents>(), 48u);
}

TEST_F(DirectEventsTest, ARequestGetsALimitedReplyAndStartsGossip) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event);
  for (int i = 0; i < 1'000; ++i) d_.Receive("b", {{WantEvents{{Id(event)}}}, {}});
  EXPECT_EQ(d_.SentStatements(StatementKind::kUserEvent, "a", "b").size(), 48u);
  d_.Forget();
  EXPECT_GT(TimesGossiped(event), 0u);
}

TEST_F(DirectEventsTest, ALateDuplicateOrRequestStartsNoGossip) {
  const StatementRef old = EventFromA(1), recent = EventFromA(2);
  ReceiveCopy(old);
  d_.RunFor(Duration::Seconds(1));
  ReceiveCopy(recent);
  d_.RunFor(Duration::Seconds(15));
  for (const StatementRef& event : {old, recent}) {
    d_.Tell("b", event);
    d_.Receive("b", {{WantEvents{{Id(event)}}}, {}});
  }
  EXPECT_EQ(TimesGossiped(old), 0u);
  EXPECT_GT(TimesGossiped(recent), 1u);
}

TEST_F(DirectEventsTest, ARequestLongerThanAnOfferIsIgnored) {
  const StatementRef event = EventFromA();
  ReceiveCopy(event);
  WantEvents request{std::vector<uint64_t>(49, 7)};
  request.ids.front() = Id(event);
  d_.Receive("b", {{request}, {}});
  EXPECT_EQ(TimesGossiped(event), 0u);
  request.ids.pop_back();
  d_.Receive("b", {{request}, {}});
  EXPECT_GT(TimesGossiped(event), 0u);
}

TEST_F(DirectEventsTest, OnlyAPacketsFirstOfferAndFirstRequestCount) {
  const StatementRef first = EventFromA(1), second = EventFromA(2);
  ReceiveCopy(first);
  ReceiveCopy(second);
  d_.Receive(
      "b",
      {{EventOffer{{7}}, EventOffer{{8}}, WantEvents{{Id(first)}}, WantEvents{{Id(second)}}}, {}});
  EXPECT_EQ(d_.SentMessages<WantEvents>(), 1u);
  EXPECT_GT(TimesGossiped(first), 0u);
  EXPECT_EQ(TimesGossiped(second), 0u);
}

}  // namespace
}  // namespace sotto
