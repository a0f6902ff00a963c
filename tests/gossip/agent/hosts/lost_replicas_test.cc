#include "gossip/agent/hosts/lost_replicas.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

namespace sotto {
namespace {

// This node a and the member b have lost c, d and e.
class LostReplicasTest : public ::testing::Test {
 protected:
  static constexpr int64_t kIntervalMs = 5'000;

  LostReplicasTest() {
    for (const char* name : {"c", "d", "e"})
      rows_.push_back({DiscoveryId("shop", name), "h", 1, 0});
  }

  bool IsProlonged(const std::string& live, const std::string& dead, bool is_minority) {
    NodeView view;
    for (const char name : live + dead) {
      MemberInfo& member = view.members.emplace_back();
      member.name = std::string(1, name);
      member.is_self = name == 'a';
      member.state = live.contains(name) ? MemberState::kAlive : MemberState::kDead;
    }
    return lost_.Judge(view, {}, is_minority).has_value();
  }

  void Read(int count, size_t running, int64_t elapsed_ms = kIntervalMs) {
    for (int i = 0; i < count; ++i) {
      for (size_t row = 0; row < running; ++row) --rows_[row].last_ping_ms;
      lost_.NoteRows(rows_, elapsed_ms);
    }
  }

  void Confirm() {
    ASSERT_FALSE(IsProlonged("ab", "cde", true));
    Read(2, 3);
    ASSERT_TRUE(IsProlonged("ab", "cde", true));
  }

  LostReplicas lost_{"shop", kIntervalMs};
  std::vector<DiscoveryRow> rows_;
};

TEST_F(LostReplicasTest, AMinorityLastsUntilEnoughMembersReturn) {
  Confirm();
  Read(100, 3);
  EXPECT_TRUE(IsProlonged("ab", "", false));
  EXPECT_FALSE(IsProlonged("abc", "", false));
  EXPECT_FALSE(lost_.IsFollowing());
}

TEST_F(LostReplicasTest, RowsStartNoMinority) {
  EXPECT_FALSE(IsProlonged("ab", "cde", false));
  Read(10, 3);
  EXPECT_FALSE(IsProlonged("ab", "cde", false));
}

TEST_F(LostReplicasTest, ReplicasThatCrashedNeverCount) {
  EXPECT_FALSE(IsProlonged("ab", "cde", true));
  Read(2, 0);
  EXPECT_FALSE(IsProlonged("ab", "cde", true));
}

TEST_F(LostReplicasTest, ALaterCrashEndsIt) {
  Confirm();
  Read(3, 2);
  EXPECT_TRUE(IsProlonged("ab", "", false));
  Read(1, 2);
  EXPECT_FALSE(IsProlonged("ab", "", false));
}

TEST_F(LostReplicasTest, ADeletedRowEndsIt) {
  Confirm();
  rows_.pop_back();
  Read(1, 2);
  EXPECT_FALSE(IsProlonged("ab", "", false));
}

TEST_F(LostReplicasTest, TheOthersGetTimeToWriteAfterAnOutage) {
  Confirm();
  Read(1, 0, 3'600'000);
  EXPECT_TRUE(IsProlonged("ab", "", false));
}

}  // namespace
}  // namespace sotto
