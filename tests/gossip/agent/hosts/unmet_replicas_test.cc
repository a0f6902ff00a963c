#include "gossip/agent/hosts/unmet_replicas.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>

namespace sotto {
namespace {

class UnmetReplicasTest : public ::testing::Test {
 protected:
  static constexpr int64_t kIntervalMs = 5'000;

  // The last verdict of these reads of one row. The writer's clock is unrelated to the reader's.
  UnmetReplicas::Verdict Read(int count, bool is_running) {
    UnmetReplicas::Verdict verdict;
    for (int i = 0; i < count; ++i) {
      if (is_running) --row_.last_ping_ms;
      now_ms_ += kIntervalMs;
      verdict = unmet_.Update({row_}, now_ms_, /*unix_ms=*/0);
    }
    return verdict;
  }

  UnmetReplicas unmet_{kIntervalMs};
  DiscoveryRow row_{"id", "10.0.0.2", 7950, 1'000};
  int64_t now_ms_ = 0;
};

TEST_F(UnmetReplicasTest, ARunningNodeIsUnreachableUntilItIsMet) {
  EXPECT_TRUE(Read(6, true).unreachable.empty());
  EXPECT_THAT(Read(1, true).unreachable, ::testing::ElementsAre("10.0.0.2:7950"));
  EXPECT_EQ(Read(100, true).to_dial.size(), 1U);
  EXPECT_TRUE(unmet_.Update({}, now_ms_, /*unix_ms=*/0).unreachable.empty());
  EXPECT_TRUE(Read(1, true).unreachable.empty());
}

TEST_F(UnmetReplicasTest, ACrashedNodeIsDialedBrieflyAndNeverReported) {
  EXPECT_EQ(Read(1, false).to_dial.size(), 1U);
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(Read(1, false).unreachable.empty());
  EXPECT_TRUE(Read(1, false).to_dial.empty());
}

TEST_F(UnmetReplicasTest, ACrashEndsTheReportAndARestartGetsNewTime) {
  EXPECT_FALSE(Read(10, true).unreachable.empty());
  EXPECT_TRUE(Read(5, false).unreachable.empty());
  const UnmetReplicas::Verdict restarted = Read(1, true);
  EXPECT_EQ(restarted.to_dial.size(), 1U);
  EXPECT_TRUE(restarted.unreachable.empty());
}

TEST_F(UnmetReplicasTest, ARowFromAWrongClockIsDialedOnceItChanges) {
  row_.last_ping_ms = 4 * kDiscoveryStaleMs;
  EXPECT_TRUE(Read(1, false).to_dial.empty());
  EXPECT_EQ(Read(1, true).to_dial.size(), 1U);
}

TEST_F(UnmetReplicasTest, ARowCountsAsRunningForThreeIntervals) {
  const auto running_for_ms = [&](int64_t last_ping_ms) {
    row_.last_ping_ms = last_ping_ms;
    return UnmetReplicas(kIntervalMs).Update({row_}, now_ms_, /*unix_ms=*/100'000).running_for_ms;
  };
  EXPECT_EQ(running_for_ms(96'000), 11'000);
  EXPECT_EQ(running_for_ms(104'000), 15'000);
  EXPECT_EQ(running_for_ms(85'000), 0);
  EXPECT_EQ(running_for_ms(900'000), 0);

  EXPECT_EQ(Read(1, false).running_for_ms, 0) << "its clock may be wrong";
  EXPECT_EQ(Read(1, true).running_for_ms, 15'000);
  EXPECT_EQ(Read(2, false).running_for_ms, 5'000);
  EXPECT_EQ(Read(1, false).running_for_ms, 0);
}

}  // namespace
}  // namespace sotto
