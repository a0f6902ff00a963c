// Tests the choice of gossip targets: few members at a time, each with equal probability.
#include "gossip/protocol/dissemination/gossip_circle.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <vector>

namespace sotto {
namespace {

constexpr uint32_t kLiving = 200;
constexpr size_t kFanout = 3;

class GossipCircleTest : public ::testing::Test {
 protected:
  std::vector<uint32_t> Pick(size_t living) {
    const auto draw = [&] { return static_cast<uint32_t>(rng_.Below(living)); };
    return circle_.Pick(kFanout, living, draw, rng_);
  }

  Rng rng_{7};
  GossipCircle circle_;
};

TEST_F(GossipCircleTest, CoversAllMembersOfASmallCluster) {
  EXPECT_TRUE(circle_.Pick(kFanout, 0, [] { return 0u; }, rng_).empty());
  for (uint32_t member = 0; member < 5; ++member) circle_.Insert(member, member + 1, rng_);
  std::set<uint32_t> seen;
  for (int i = 0; i < 100; ++i) {
    const std::vector<uint32_t> picked = Pick(5);
    EXPECT_EQ(std::set<uint32_t>(picked.begin(), picked.end()).size(), kFanout);
    seen.insert(picked.begin(), picked.end());
  }
  EXPECT_EQ(seen.size(), 5u);
  for (uint32_t member = 1; member < 5; ++member) circle_.Remove(member);
  EXPECT_EQ(Pick(1), std::vector<uint32_t>{0});
}

TEST_F(GossipCircleTest, UsesFewPartnersAtATimeAndEventuallyAll) {
  for (uint32_t member = 0; member < kLiving; ++member) circle_.Insert(member, member + 1, rng_);
  std::set<uint32_t> partners;
  const auto run = [&](int picks) {
    for (int i = 0; i < picks; ++i) {
      for (const uint32_t member : Pick(kLiving)) partners.insert(member);
    }
  };
  run(40);
  EXPECT_LE(partners.size(), 32u);
  run(20'000);
  EXPECT_EQ(partners.size(), kLiving);
}

TEST_F(GossipCircleTest, PicksTheRequestedNumberOfMembers) {
  for (uint32_t member = 0; member < kLiving; ++member) circle_.Insert(member, member + 1, rng_);
  const auto draw = [&] { return static_cast<uint32_t>(rng_.Below(kLiving)); };
  const std::vector<uint32_t> picked = circle_.Pick(64, kLiving, draw, rng_);
  EXPECT_EQ(std::set<uint32_t>(picked.begin(), picked.end()).size(), 64u);
}

// Members that were added late are picked as often as those that were added first.
TEST_F(GossipCircleTest, AllAreEquallyLikely) {
  std::map<uint32_t, int> picked;
  for (int node = 0; node < 2'000; ++node) {
    circle_ = GossipCircle();
    for (uint32_t member = 0; member < kLiving; ++member) circle_.Insert(member, member + 1, rng_);
    for (const uint32_t member : Pick(kLiving)) ++picked[member];
  }
  // Each member is picked 30 times on average, so a group of twenty expects 600 picks.
  int first = 0, last = 0;
  for (uint32_t member = 0; member < 20; ++member) {
    first += picked[member];
    last += picked[kLiving - 1 - member];
  }
  EXPECT_NEAR(first, 600, 100);
  EXPECT_NEAR(last, 600, 100);
}

}  // namespace
}  // namespace sotto
