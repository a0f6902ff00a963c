// The statistics of the benchmarks.
#include "tools/bench/measure.h"

#include <gtest/gtest.h>

#include <vector>

namespace sotto::bench {
namespace {

TEST(Percentile, CountsAStepThatReachedItsLimitAsTheSlowest) {
  EXPECT_EQ(Median({3, -1, 1, -1, 2}), 3);
  EXPECT_EQ(Median({-1, 1, -1}), -1);

  std::vector<double> deliveries(98, 0.5);
  deliveries.insert(deliveries.end(), 2, -1);
  EXPECT_EQ(Percentile(deliveries, 0.5), 0.5);
  EXPECT_EQ(Percentile(deliveries, 0.99), -1);
}

}  // namespace
}  // namespace sotto::bench
