// Pings and datagrams of the application, and the round trips that are told.
#include <string>

#include "gtest/gtest.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

using namespace testing;  // NOLINT

Packet AckOf(uint64_t nonce) { return {{Ack{nonce, 1}}, {}}; }

TEST(Ping, IsAnsweredByTheMemberItselfAndTimed) {
  CoreDriver d;
  d.Meet({"a", "b"});
  d.Forget();
  const uint64_t nonce = d.core.PingMember(d.now, "a");
  ASSERT_NE(0u, nonce);
  d.Settle();
  EXPECT_EQ(1u, d.SentMessages<Ping>("a"));
  d.Sleep(Duration::Millis(3));
  // Another member's ack, and one with another nonce, are no answers.
  d.Receive("b", AckOf(nonce));
  d.Receive("a", AckOf(nonce + 1));
  EXPECT_TRUE(d.pongs.empty());
  EXPECT_TRUE(d.measured_rtts.empty());
  d.Receive("a", AckOf(nonce));
  ASSERT_EQ(1u, d.pongs.size());
  EXPECT_EQ(nonce, d.pongs[0].nonce);
  EXPECT_EQ(Duration::Millis(3), d.pongs[0].rtt);
  ASSERT_EQ(1u, d.measured_rtts.size());
  EXPECT_EQ("a", d.measured_rtts[0].member);
  EXPECT_EQ(Duration::Millis(3), d.core.Find("a")->rtt);
  // Once.
  d.Receive("a", AckOf(nonce));
  EXPECT_EQ(1u, d.pongs.size());
}

TEST(Ping, ThatIsNotAnsweredAccusesNobody) {
  CoreDriver d;
  d.Meet({"a", "b"});
  d.Answer({"a", "b"});
  d.RunFor(Duration::Seconds(3));
  d.Answer("a", false);
  d.Forget();
  const uint64_t probes = d.core.counters().probes;
  ASSERT_NE(0u, d.core.PingMember(d.now, "a"));
  d.Settle();
  d.Answer("a");  // the probes are answered again, the ping is not
  d.RunFor(Duration::Seconds(30));
  EXPECT_GT(d.core.counters().probes, probes + 20);
  EXPECT_EQ(0u, d.Count(EventKind::kSuspected));
  EXPECT_TRUE(d.pongs.empty());
  EXPECT_EQ(0, d.core.standing().health_score);
}

TEST(Ping, ReachesAMemberThatIsCalledDead) {
  CoreDriver d;
  d.Meet({"a", "b"});
  d.Answer("b");
  d.RunFor(Duration::Minutes(5));
  ASSERT_EQ(MemberState::kDead, d.StateOf("a"));
  d.Forget();
  EXPECT_NE(0u, d.core.PingMember(d.now, "a"));
  d.Settle();
  EXPECT_EQ(1u, d.SentMessages<Ping>("a"));
}

TEST(Ping, HasNoOneToAskAndABound) {
  CoreDriver d;
  d.Meet("a");
  EXPECT_EQ(0u, d.core.PingMember(d.now, "nobody"));
  EXPECT_EQ(0u, d.core.PingMember(d.now, d.self.name));
  for (size_t i = 0; i < Protocol::kPingsMax; ++i) {
    ASSERT_NE(0u, d.core.PingMember(d.now, "a")) << i;
  }
  EXPECT_EQ(0u, d.core.PingMember(d.now, "a"));
  d.Answer("a");
  d.RunFor(Duration::Seconds(61));
  EXPECT_NE(0u, d.core.PingMember(d.now, "a"));  // the unanswered are forgotten
}

TEST(Ping, RoundTripsOfProbesAreToldOnlyWhenTheMemberAnsweredItself) {
  CoreDriver d;
  d.Meet({"a", "b"});
  d.Answer({"a", "b"});
  d.RunFor(Duration::Seconds(10));
  EXPECT_EQ(d.core.counters().probes, d.measured_rtts.size());
  EXPECT_GT(d.measured_rtts.size(), 8u);
}

TEST(Datagram, GoesToOneMemberAtOnceWithAsMuchGossipAsFits) {
  CoreDriver d;
  d.Meet({"a", "b"});
  d.Forget();
  const std::string largest(kAppDatagramBytesMax, 'x');
  EXPECT_EQ(SayVerdict::kOk, d.core.SendDatagram(d.now, "a", largest).verdict);
  d.Settle();
  EXPECT_EQ(1u, d.SentMessages<AppDatagram>("a"));
  EXPECT_EQ(0u, d.SentMessages<AppDatagram>("b"));
  for (const CoreDriver::Sent& sent : d.sent) {
    size_t bytes = kPacketOverheadBytes;
    for (const Message& message : sent.packet.messages) bytes += WireSizeMax(message);
    for (const StatementRef& statement : sent.packet.statements) bytes += WireSizeMax(*statement);
    EXPECT_LE(bytes, d.options.packet_bytes_max);
  }
}

TEST(Datagram, ThatCannotBeSentIsRefused) {
  DriverSetup setup;
  setup.options.packet_bytes_max = 1'024;
  CoreDriver d(setup);
  d.Meet({"a", "gone"});
  const auto verdict = [&](std::string_view to, size_t size) {
    return d.core.SendDatagram(d.now, to, std::string(size, 'x'));
  };
  EXPECT_EQ(SayVerdict::kUnknown, verdict("nobody", 1).verdict);
  EXPECT_EQ(SayVerdict::kUnknown, verdict(d.self.name, 1).verdict);
  d.Answer("a");
  d.RunFor(Duration::Minutes(5));
  ASSERT_EQ(MemberState::kDead, d.StateOf("gone"));
  EXPECT_EQ(SayVerdict::kUnknown, verdict("gone", 1).verdict);
  const SayResult large = verdict("a", kAppDatagramBytesMax);
  EXPECT_EQ(SayVerdict::kTooLarge, large.verdict);
  EXPECT_EQ(SayVerdict::kTooLarge, verdict("a", large.payload_max + 1).verdict);
  EXPECT_EQ(SayVerdict::kOk, verdict("a", large.payload_max).verdict);
  d.core.Leave(d.now);
  d.RunFor(Duration::Seconds(30));
  ASSERT_TRUE(d.left);
  EXPECT_EQ(SayVerdict::kNotReady, verdict("a", 1).verdict);
}

// The sender is told how long to wait; what a member sends beyond all rates is not handed on, and
// others are heard all the same.
TEST(Datagram, HasARateOnBothSides) {
  CoreDriver d;
  d.Meet({"a", "b"});
  int sent = 0;
  SayResult last;
  while ((last = d.core.SendDatagram(d.now, "a", "x")).verdict == SayVerdict::kOk) ++sent;
  EXPECT_EQ(256, sent);
  EXPECT_EQ(SayVerdict::kRateLimited, last.verdict);
  EXPECT_EQ(SayVerdict::kOk, d.core.SendDatagram(d.now, "b", "x").verdict);
  d.Settle();
  d.RunFor(last.wait);
  EXPECT_EQ(SayVerdict::kOk, d.core.SendDatagram(d.now, "a", "x").verdict);

  for (int i = 0; i < 1'000; ++i) d.Receive("a", {{AppDatagram{std::to_string(i)}}, {}});
  d.Receive("b", {{AppDatagram{"of b"}}, {}});
  ASSERT_EQ(513u, d.datagrams.size());
  EXPECT_EQ("a", d.datagrams.front().from);
  EXPECT_EQ("0", d.datagrams.front().payload);
  EXPECT_EQ("of b", d.datagrams.back().payload);
  EXPECT_EQ(488u, d.core.counters().datagrams_rate_limited);
  d.RunFor(Duration::Seconds(1));
  d.Receive("a", {{AppDatagram{"later"}}, {}});
  EXPECT_EQ("later", d.datagrams.back().payload);
}

}  // namespace
}  // namespace sotto
