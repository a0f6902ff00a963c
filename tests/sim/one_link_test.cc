// A member that reaches only one other member is accused repeatedly, until its accusers are no
// longer trusted. Accusations and refutations must still cross the only link in time.
#include <gtest/gtest.h>

#include <cstdint>

#include "gossip/testing/world.h"

namespace sotto::sim {
namespace {

// Partitions node 0 from all nodes except node 1.
void ExpectNoDeath(uint32_t nodes, Duration span, uint64_t seed) {
  World world({.scenario = "one_link_test", .seed = seed, .nodes = nodes});
  world.StartAll();
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(60), "start")) << world.Report();
  for (uint32_t i = 2; i < nodes; ++i) {
    world.network().CutOneWay(0, i);
    world.network().CutOneWay(i, 0);
  }
  world.RunFor(span);
  EXPECT_GT(world.core(0).counters().refutations, 8U) << "the cut must have been felt";
  EXPECT_EQ(world.counters().false_deaths, 0U) << "seed " << seed;
  EXPECT_FALSE(world.failed()) << world.Report();
}

TEST(OneLink, KeepsAMemberAliveAmongSix) {
  for (uint64_t seed = 1; seed <= 3; ++seed) ExpectNoDeath(6, Duration::Minutes(10), seed);
}

TEST(OneLink, KeepsAMemberAliveAmongTwenty) { ExpectNoDeath(20, Duration::Minutes(15), 1); }

TEST(OneLink, KeepsAMemberAliveWhenOnlySomeNodesCheckTheAccused) {
  ExpectNoDeath(150, Duration::Seconds(45), 1);
}

}  // namespace
}  // namespace sotto::sim
