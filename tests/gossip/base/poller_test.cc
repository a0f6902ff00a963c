// Polling until a deadline.
#include "gossip/base/poller.h"

#include <gtest/gtest.h>

#include <chrono>

namespace sotto {
namespace {

using std::chrono::milliseconds;

TEST(PollerTest, DoesNotWaitWithoutTime) {
  EXPECT_FALSE(Poller(milliseconds(0), std::chrono::hours(1)).Wait());
  EXPECT_FALSE(Poller(milliseconds::min(), std::chrono::hours(1)).Wait());
}

TEST(PollerTest, TheLargestLimitDoesNotOverflow) {
  EXPECT_TRUE(Poller(milliseconds::max(), milliseconds(0)).Wait());
}

TEST(PollerTest, PausesUntilTheLimit) {
  const Poller poller(milliseconds(5), milliseconds(2));
  int pauses = 0;
  while (poller.Wait()) ++pauses;
  EXPECT_LE(pauses, 3);
  EXPECT_TRUE(poller.IsOver());
}

}  // namespace
}  // namespace sotto
