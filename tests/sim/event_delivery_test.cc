// Direct delivery of user events against its own fallback, gossip. `compare_events` runs the same
// trials at length.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "tests/sim/event_trials.h"

namespace sotto::sim {
namespace {

constexpr uint32_t kTrialMembers = 32;
constexpr int kTrials = 2;

TEST(EventDelivery, DirectCopiesMissNoMoreThanGossip) {
  EventTrials gossip(EventDesign::kGossip, kTrialMembers, /*seed=*/1);
  EventTrials direct(EventDesign::kDirect, kTrialMembers, /*seed=*/1);
  for (const EventFault fault : kEventFaults) {
    if (fault == EventFault::kNoUdp) continue;  // often over 5 s in both designs; see the next test
    for (const int loss : {0, 10, 30}) {
      SCOPED_TRACE(std::string(ToString(fault)) + " at " + std::to_string(loss) + " % loss");
      const size_t allowed = gossip.Run(fault, loss, kTrials).missing;
      EXPECT_LE(direct.Run(fault, loss, kTrials).missing, allowed);
      ASSERT_EQ(direct.failure() + gossip.failure(), "");
    }
  }
}

TEST(EventDelivery, ASyncReachesAMemberWithoutUdpWithinThirtySeconds) {
  EventTrials direct(EventDesign::kDirect, kTrialMembers, /*seed=*/1, Duration::Seconds(30));
  for (const int loss : {0, 10, 30}) {
    SCOPED_TRACE(std::to_string(loss) + " % loss");
    const EventFigures figures = direct.Run(EventFault::kNoUdp, loss, kTrials);
    ASSERT_EQ(direct.failure(), "");
    EXPECT_EQ(figures.missing, 0u);
    const auto is_late = [](Duration delay) { return delay > Duration::Seconds(5); };
    EXPECT_LE(std::ranges::count_if(figures.delays, is_late), kTrials) << "only that member waits";
  }
}

TEST(EventDelivery, DirectCopiesAreCheaperAndFasterThanGossip) {
  const auto measure = [](EventDesign design) {
    EventTrials cluster(design, kTrialMembers, /*seed=*/2);
    const EventFigures figures = cluster.Run(EventFault::kNone, 0, 10);
    EXPECT_EQ(cluster.failure(), "");
    return figures;
  };
  const EventFigures gossip = measure(EventDesign::kGossip);
  const EventFigures direct = measure(EventDesign::kDirect);
  EXPECT_EQ(direct.missing, 0u);
  EXPECT_GT(direct.statement_bytes, 0u);
  EXPECT_LT(direct.statement_bytes * 6, gossip.statement_bytes);
  EXPECT_LE(direct.Delay(1'000), LinkQuality().delay_max);
  EXPECT_GT(gossip.Delay(1'000), LinkQuality().delay_max);
}

}  // namespace
}  // namespace sotto::sim
