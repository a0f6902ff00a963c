// Findings travel in the Alive statement, and must not disturb failure detection.
#include <cstdint>
#include <string>
#include <vector>

#include "gossip/testing/world.h"
#include "gtest/gtest.h"

namespace sotto::sim {
namespace {

using Codes = std::vector<std::string>;

void SpreadFromAll(World& world, const Codes& findings) {
  for (uint32_t i = 0; i < world.size(); ++i) world.SetFindings(i, findings);
  world.RunFor(Duration::Millis(50) * world.size() + Duration::Seconds(5));
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(60), "findings")) << world.Report();
  for (const MemberInfo& member : world.core(0).Members(true)) {
    ASSERT_EQ(member.claims->findings, findings) << member.name;
  }
}

TEST(Findings, OnAllOfAThousandMembersCauseNoSuspicion) {
  World world({.scenario = "findings_test", .nodes = 1000});
  // Joining in turn through one member costs less to simulate than starting all at once.
  for (uint32_t i = 0; i < world.size(); ++i) {
    world.Start(i, {0});
    world.RunFor(Duration::Millis(1));
  }
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(120), "start")) << world.Report();
  const uint64_t suspected = world.counters().suspected;
  SpreadFromAll(world, {"DB_REFUSED"});
  EXPECT_EQ(world.counters().suspected, suspected);
}

TEST(Findings, AreAnnouncedOnceForEachChange) {
  World world({.scenario = "findings_test"});
  world.StartAll();
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(60), "start"));
  const uint32_t counter = world.core(1).incarnation().counter();
  for (const Codes& findings : {Codes{}, Codes{"DISK_FULL"}, Codes{"DISK_FULL"}, Codes{}}) {
    SpreadFromAll(world, findings);
  }
  EXPECT_EQ(world.core(1).incarnation().counter(), counter + 2);
}

TEST(Findings, GiveWayToTagsInAFullPacket) {
  World world({.scenario = "findings_test"});
  world.StartAll();
  world.SetTags(1, {{"role", "web"}});
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(60), "start"));
  world.SetFindings(1, {std::string(1200, 'A')});
  world.RunFor(Duration::Seconds(10));
  const auto member = world.core(0).Find(world.name(1));
  EXPECT_EQ(member->claims->tags.size(), 1u);
  EXPECT_TRUE(member->claims->findings.empty());
}

}  // namespace
}  // namespace sotto::sim
