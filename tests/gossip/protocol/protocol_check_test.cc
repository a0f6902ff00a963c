// Tests direct checks of an accused member, and when they shorten a suspicion.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "gossip/protocol/probe_times.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

using testing::CoreDriver;
using testing::DriverSetup;
using testing::Inc;
using testing::kNanosecond;

const std::vector<std::string> kOthers = {"b", "c", "d"};

// Five members. "a" has stopped answering, and the others still answer.
class Check : public ::testing::Test {
 protected:
  Check() {
    d.Meet("a");
    d.Meet(kOthers);
    d.Answer(kOthers);
    d.RunFor(Duration::Seconds(1));
    d.Forget();
    d.stream_pings.clear();
  }
  void HostSays(bool takes, uint32_t life = 1) {
    d.core.HandleStreamHost(d.now, "a", d.Peer("a", life).boot_id, takes);
    d.Settle();
  }
  CoreDriver d;
};

TEST_F(Check, AnAccusationTriggersAnImmediatePingOfTheAccused) {
  d.Accuse("b", "a", Inc(1));
  EXPECT_EQ(d.SentMessages<Ping>("a"), 1u);
  EXPECT_FALSE(d.SentStatements(StatementKind::kSuspect, "a", "a").empty()) << "and tells it why";
  d.Accuse("c", "a", Inc(1));
  EXPECT_EQ(d.SentMessages<Ping>("a"), 1u) << "once in an interval";
  d.RunFor(d.options.probe_timeout / 4);
  EXPECT_EQ(d.stream_pings.size(), 1u);
  d.RunFor(d.options.probe_timeout);
  EXPECT_EQ(d.Signed(StatementKind::kSuspect, "a"), 1u)
      << "its silence is an accusation of our own";
}

TEST_F(Check, AMemberThatAnswersIsNotAccused) {
  d.Answer("a");
  d.Accuse("b", "a", Inc(1));
  d.RunFor(Duration::Seconds(1));
  EXPECT_EQ(d.Signed(StatementKind::kSuspect, "a"), 0u);
}

TEST_F(Check, ARefusedConnectionMeansDeadAfterTheRestartGracePeriod) {
  d.Accuse("b", "a", Inc(1));
  HostSays(false);
  d.RunFor(RefusedPatience(d.options) - kNanosecond);
  d.stream_pings.clear();
  d.RunFor(kNanosecond);
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect);
  EXPECT_EQ(d.stream_pings.size(), 1u) << "asked once more";
  HostSays(false);
  d.RunFor(kNanosecond);
  EXPECT_EQ(d.StateOf("a"), MemberState::kDead);
}

TEST_F(Check, SilenceOnTheSecondCheckLeavesTheRefusalInForce) {
  d.Accuse("b", "a", Inc(1));
  HostSays(false);
  d.RunFor(RefusedPatience(d.options) + d.options.probe_timeout / 4);
  EXPECT_EQ(d.StateOf("a"), MemberState::kDead);
}

TEST_F(Check, AMemberWhosePortReopensInTimeIsNotDeclaredDead) {
  d.Accuse("b", "a", Inc(1));
  HostSays(false);
  d.RunFor(RefusedPatience(d.options));
  HostSays(true);
  d.RunFor(Duration::Seconds(1));
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect);
}

TEST_F(Check, TwoDeathReportsShortenTheWaitToThreeQuarters) {
  HostSays(false);
  d.Accuse("b", "a", Inc(1), StatementKind::kDead);
  d.Accuse("c", "a", Inc(1), StatementKind::kDead);
  d.RunFor(RefusedPatience(d.options) * 3 / 4 - kNanosecond);
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect) << "they may have no patience, or lie";
  d.RunFor(d.options.probe_timeout / 4 + kNanosecond);
  EXPECT_EQ(d.StateOf("a"), MemberState::kDead);
}

// Uses the `hasty` option, with which a refusal ends a suspicion sooner than silence does.
TEST(CheckHasty, ARefusalIsForgottenWhenTheSuspicionEnds) {
  DriverSetup setup;
  setup.options.hasty = true;
  for (const bool refutes : {false, true}) {
    CoreDriver d(setup);
    d.Meet("a");
    d.Meet(kOthers);
    d.Answer(kOthers);
    d.RunFor(Duration::Seconds(1));
    d.Accuse("b", "a", Inc(1));
    d.core.HandleStreamHost(d.now, "a", d.Peer("a", 1).boot_id, false);
    d.RunFor(Duration::Millis(50));
    if (refutes) {
      d.Receive("c", {{}, {d.AliveOf("a", Inc(1, 1))}});  // relayed by another member
      ASSERT_EQ(d.StateOf("a"), MemberState::kAlive);
    }
    const Incarnation now = refutes ? Inc(1, 1) : Inc(1);
    d.Accuse("b", "a", now, StatementKind::kDead);
    d.Accuse("c", "a", now, StatementKind::kDead);
    d.RunFor(RefusedPatience(d.options) + d.options.probe_timeout / 4);
    EXPECT_EQ(d.StateOf("a"), refutes ? MemberState::kSuspect : MemberState::kDead);
  }
}

TEST_F(Check, ARefusalAloneDoesNotChangeTheState) {
  HostSays(false);
  d.RunFor(Duration::Millis(100));
  EXPECT_EQ(d.StateOf("a"), MemberState::kAlive);
}

TEST_F(Check, AReplyOfTheAccusedOverridesARefusal) {
  d.Accuse("b", "a", Inc(1));
  HostSays(false);
  d.RunFor(Duration::Seconds(1));
  d.Answer("a");  // a firewall refuses streams, and datagrams pass
  d.RunFor(Duration::Seconds(2));
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect);
}

TEST_F(Check, PingsOfAMemberThatNeverRepliesDoNotOverrideARefusal) {
  d.Accuse("b", "a", Inc(1));
  HostSays(false);
  for (int i = 0; i < 11; ++i) {
    d.RunFor(Duration::Millis(200));
    d.Receive("a", {{Ping{1}}, {}});
  }
  EXPECT_EQ(d.StateOf("a"), MemberState::kDead);
}

TEST_F(Check, OnlyASuspectGetsAnAccusationOverAStream) {
  EXPECT_EQ(d.core.AccusationForStream("a"), nullptr);
  d.Accuse("b", "a", Inc(1));
  ASSERT_NE(d.core.AccusationForStream("a"), nullptr);
  EXPECT_EQ(d.core.AccusationForStream("a")->subject, "a");
  EXPECT_EQ(d.core.AccusationForStream("unknown"), nullptr);
}

TEST_F(Check, ARefusalForAnotherBootIdIsIgnored) {
  d.Accuse("b", "a", Inc(1));
  HostSays(false, 2);
  d.RunFor(RefusedPatience(d.options) + Duration::Millis(200));
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect);
}

TEST_F(Check, ASilentHostNeedsAccusationsFromAMajority) {
  d.Accuse("b", "a", Inc(1));
  d.RunFor(Duration::Seconds(3));
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect) << "two of four";
  d.Accuse("c", "a", Inc(1));
  d.RunFor(Duration::Millis(100));
  EXPECT_EQ(d.StateOf("a"), MemberState::kDead);
}

TEST_F(Check, AStalledProcessGetsTheLongTimeout) {
  for (const char* by : {"b", "c"}) d.Accuse(by, "a", Inc(1));
  d.RunFor(d.options.probe_timeout / 4);
  HostSays(true);
  d.RunFor(Duration::Millis(3'800));
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect);
}

TEST_F(Check, ANodeThatGetsNoAnswersDoesNotShortenTheSuspicion) {
  d.Answer(kOthers, false);
  for (const std::string& by : kOthers) d.Accuse(by, "a", Inc(1));
  for (int i = 0; i < 50; ++i) {
    d.Receive("b", {});  // b is heard, but it answers no ping
    d.RunFor(Duration::Millis(200));
  }
  EXPECT_EQ(d.StateOf("a"), MemberState::kSuspect);
}

TEST(QuickChecks, InALargeClusterMostNodesCheckOnlyAfterTwoDeathReports) {
  CoreDriver d;
  std::vector<std::string> others;
  for (int i = 0; i < 110; ++i) others.push_back("m" + std::to_string(i));
  d.Meet("a");
  d.Meet(others);
  d.Answer(others);
  d.RunFor(Duration::Seconds(1));
  d.Forget();
  d.Accuse("m1", "a", Inc(1));
  ASSERT_EQ(d.SentMessages<Ping>("a"), 0u) << "one of those who leave it to some 16";
  d.Accuse("m1", "a", Inc(1), StatementKind::kDead);
  EXPECT_EQ(d.SentMessages<Ping>("a"), 0u) << "one may lie";
  d.Accuse("m2", "a", Inc(1), StatementKind::kDead);
  EXPECT_EQ(d.SentMessages<Ping>("a"), 1u);
  d.RunFor(SilentPatience(d.options) * 5 / 4);
  EXPECT_EQ(d.Signed(StatementKind::kSuspect, "a"), 0u) << "one word more helps nobody";
  EXPECT_EQ(d.StateOf("a"), MemberState::kDead);
}

TEST(QuickChecks, CanBeSwitchedOff) {
  DriverSetup setup;
  setup.options.quick_checks = false;
  CoreDriver d(setup);
  d.Meet({"a", "b"});
  d.Forget();
  d.Accuse("b", "a", Inc(1));
  EXPECT_EQ(d.SentMessages<Ping>("a"), 0u);
}

}  // namespace
}  // namespace sotto
