// A member that reaches only one other member is accused repeatedly, until its accusers are no
// longer trusted. Accusations and refutations must still cross the only link in time.
#include <gtest/gtest.h>

#include <cstdint>

#include "gossip/testing/world.h"

namespace sotto::sim {
namespace {

// Cuts node 0 from all but node 1. Accusations stop once the members have found the relay. Each
// brief repair between two `cuts` makes them start again.
void ExpectNoDeath(uint32_t nodes, Duration span, uint64_t seed, int cuts = 1) {
  World world({.scenario = "one_link_test", .seed = seed, .nodes = nodes});
  world.StartAll();
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(60), "start")) << world.Report();
  for (int cut = 0; cut < cuts; ++cut) {
    if (cut > 0) {
      world.network().MendAll();
      world.RunFor(Duration::Seconds(2));
    }
    for (uint32_t i = 2; i < nodes; ++i) world.network().CutBoth(0, i);
    world.RunFor(span / cuts);
  }
  EXPECT_GT(world.core(0).counters().refutations, 8U) << "the cut must have been felt";
  EXPECT_EQ(world.counters().false_deaths, 0U) << "seed " << seed;
  EXPECT_FALSE(world.failed()) << world.Report();
}

TEST(OneLink, KeepsAMemberAliveAmongSix) {
  for (uint64_t seed = 1; seed <= 3; ++seed) ExpectNoDeath(6, Duration::Minutes(10), seed, 20);
}

TEST(OneLink, KeepsAMemberAliveAmongTwenty) { ExpectNoDeath(20, Duration::Minutes(15), 1, 5); }

TEST(OneLink, KeepsAMemberAliveWhenOnlySomeNodesCheckTheAccused) {
  ExpectNoDeath(150, Duration::Seconds(45), 1);
}

}  // namespace
}  // namespace sotto::sim
