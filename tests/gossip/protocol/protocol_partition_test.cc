// What a node does when many members fall silent at once: the look-ahead along the ring, the
// broadcasts that it saves for reachable members, and the accusers that a small side needs.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "gossip/protocol/membership/member_entry.h"
#include "tests/gossip/protocol/core_driver.h"

namespace sotto {
namespace {

using testing::CoreDriver;
using testing::Inc;
using testing::RunToPing;

class ManySilent : public ::testing::Test {
 protected:
  ManySilent() {
    for (int i = 0; i < 24; ++i) ring_.push_back("m" + std::to_string(i));
    std::ranges::sort(
        ring_, {}, [](const std::string& name) { return RingPlaceOf(name) - RingPlaceOf("me"); });
    d_.Meet(ring_);
    d_.Answer(ring_);
    d_.RunFor(Duration::Seconds(30));
    d_.Forget();
  }

  // Runs until the first unanswered ring probe has failed, but not until the next one starts.
  void FailOneRingProbe() {
    RunToPing(d_, ring_[0]);
    d_.RunFor(d_.options.probe_interval * 11 / 10);
  }

  CoreDriver d_;
  std::vector<std::string> ring_;  // this node's successors, nearest first
};

TEST_F(ManySilent, ANodeAccusesAllUpToItsFirstLiveSuccessorInOneRound) {
  d_.Answer({ring_[0], ring_[1], ring_[2], ring_[4]}, false);
  FailOneRingProbe();
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(d_.Signed(StatementKind::kSuspect, ring_[i]), 1U) << i;
  EXPECT_EQ(d_.StateOf(ring_[4]), MemberState::kAlive) << "its own predecessor watches it";
}

TEST_F(ManySilent, ALookAheadWithoutAnyReplyAccusesNobody) {
  d_.Answer(ring_, false);
  RunToPing(d_, ring_[0]);
  d_.RunFor(d_.options.probe_timeout);
  d_.Receive(ring_[20], {});  // traffic still arrives, so this node may sign
  d_.RunFor(d_.options.probe_timeout * 6 / 5);
  for (size_t i = 1; i <= 16; ++i) {
    EXPECT_GE(d_.SentMessages<Ping>(ring_[i]), 1U) << i;
    EXPECT_EQ(d_.StateOf(ring_[i]), MemberState::kAlive) << i;
  }
}

TEST_F(ManySilent, ASlowSuccessorCausesAtMostOneLookAheadInFiveIntervals) {
  d_.Answer(ring_[0], false);
  size_t pings = 0;
  for (int round = 0; round < 4; ++round) {
    const uint64_t nonce = RunToPing(d_, ring_[0]);
    d_.RunFor(d_.options.probe_timeout * 9 / 5);
    pings += d_.SentMessages<Ping>(ring_[1]);
    d_.AnswerByStream({d_.AliveOf(ring_[0], Inc(1)), nonce});
    d_.Settle();
  }
  EXPECT_EQ(pings, 1U);
}

TEST_F(ManySilent, SilentSuspectsGetOnlyTheirOwnAccusations) {
  const std::vector<std::string> lost(ring_.begin() + 12, ring_.end());
  d_.Answer(lost, false);
  for (const std::string& name : lost) d_.Accuse(ring_[0], name, Inc(1));
  d_.Forget();
  d_.RunFor(d_.options.probe_interval);
  size_t to_reachable = 0;
  for (const CoreDriver::Sent& sent : d_.sent) {
    const bool is_lost = std::ranges::find(lost, sent.to) != lost.end();
    for (const StatementRef& statement : sent.packet.statements) {
      if (is_lost) {
        EXPECT_EQ(statement->subject, sent.to);
      } else {
        ++to_reachable;
      }
    }
  }
  EXPECT_GE(to_reachable, lost.size() * 8) << "all transmissions of each accusation";
}

// Of eight members, this node reaches only "a" and "b". Four accusers are the usual requirement.
class SmallSide : public ::testing::Test {
 protected:
  SmallSide() {
    d_.Meet({"a", "b"});
    d_.Meet(lost_);
    d_.Answer({"a", "b"});
    d_.RunFor(Duration::Millis(1));  // meeting a member counts as its reply
  }

  void AccuseLostMembers(const std::string& accuser) {
    for (const std::string& name : lost_) d_.Accuse(accuser, name, Inc(1));
  }

  CoreDriver d_;
  const std::vector<std::string> lost_ = {"v", "w", "x", "y", "z"};
};

TEST_F(SmallSide, TheAccusationsOfAllItsMembersAreEnough) {
  AccuseLostMembers("a");
  AccuseLostMembers("b");
  d_.RunFor(Duration::Millis(1'900));
  EXPECT_EQ(d_.Count(EventKind::kDied), 0U);
  d_.RunFor(Duration::Millis(200));
  EXPECT_EQ(d_.Count(EventKind::kDied), lost_.size());
}

TEST_F(SmallSide, NacksFromAllItsMembersAreEnough) {
  AccuseLostMembers("a");
  d_.RunFor(Duration::Seconds(6));
  EXPECT_EQ(d_.Count(EventKind::kDied), lost_.size());
}

TEST_F(SmallSide, OneMemberCannotRemoveAWitnessByAccusingIt) {
  d_.WithholdNacks("b");
  AccuseLostMembers("a");
  d_.RunFor(Duration::Seconds(6));
  d_.Accuse("a", "b", Inc(1));
  d_.RunFor(Duration::Seconds(2));
  EXPECT_EQ(d_.Count(EventKind::kDied), 0U);
}

TEST_F(SmallSide, AWitnessThatFailsThisNodesCheckIsNoLongerNeeded) {
  d_.WithholdNacks("b");
  AccuseLostMembers("a");
  d_.RunFor(Duration::Seconds(6));
  EXPECT_EQ(d_.Count(EventKind::kDied), 0U);
  d_.Answer("b", false);
  d_.Accuse("a", "b", Inc(1));
  d_.RunFor(Duration::Millis(1'500));
  EXPECT_EQ(d_.Count(EventKind::kDied), lost_.size());
}

TEST_F(SmallSide, ASuspectsAccusationDoesNotReplaceThatOfAnUnsuspectedMember) {
  d_.WithholdNacks("b");
  AccuseLostMembers("a");
  d_.Accuse("b", "a", Inc(1));
  d_.RunFor(Duration::Seconds(6));
  EXPECT_EQ(d_.Count(EventKind::kDied), 0U);
}

}  // namespace
}  // namespace sotto
