#include "gossip/node/wake_time.h"

#include <gtest/gtest.h>

#include <set>

namespace sotto {
namespace {

Instant At(int64_t ms) { return Instant() + Duration::Hours(1) + Duration::Millis(ms); }

// Simulates a node, which wakes and asks for the next wake time until the deadline is reached.
Instant MetAt(Instant now, Deadlines deadlines, const ProtocolOptions& options) {
  for (int wakes = 0; wakes < 2 && now < deadlines.next; ++wakes) {
    now = WakeTime(now, deadlines, options);
  }
  return now;
}

TEST(WakeTime, TimersOfAThousandNodesShareFewWakeTimes) {
  std::set<Instant> wakes;
  for (int ms = 0; ms < 1'000; ++ms) {
    wakes.insert(WakeTime(At(ms), {.next = At(ms + 3)}, ProtocolOptions::Lan()));
    wakes.insert(WakeTime(At(ms), {At(ms + 125), At(ms + 125)}, ProtocolOptions::Lan()));
  }
  EXPECT_LE(wakes.size(), 17u);
}

TEST(WakeTime, AnUrgentDeadlineIsLateByAtMostAnEighthOfItsWait) {
  for (int ms = 1; ms < 2'000; ++ms) {
    const Duration late = MetAt(At(0), {At(ms), At(ms)}, ProtocolOptions::Lan()) - At(ms);
    ASSERT_GE(late, Duration()) << ms;
    ASSERT_LE(late, Duration::Millis(ms) / 8) << ms;
    ASSERT_LE(late, Duration::Millis(68)) << ms;
  }
}

TEST(WakeTime, ADueDeadlineIsNotDelayedWithRoutineWork) {
  for (int ms = 0; ms < 100; ++ms) {
    ASSERT_LE(WakeTime(At(ms), {At(ms - 1), At(ms)}, ProtocolOptions::Lan()), At(ms));
  }
}

TEST(WakeTime, AShortProbeIntervalReducesTheDelayOfRoutineWork) {
  ProtocolOptions options = ProtocolOptions::Lan();
  options.probe_interval = Duration::Millis(80);
  for (int ms = 1; ms < 100; ++ms) {
    const Instant wake = WakeTime(At(0), {.next = At(ms)}, options);
    ASSERT_GE(wake, At(ms));
    ASSERT_LE(wake, At(ms + 10));
  }
}

TEST(WakeTime, IsNeverIfThereIsNoDeadline) {
  EXPECT_EQ(WakeTime(At(0), {}, ProtocolOptions::Lan()), Instant::Never());
}

}  // namespace
}  // namespace sotto
