// A member stops while another one is frozen, and the others drop its tombstone. The frozen member
// must not bring it back when it resumes.
#include "gossip/testing/world.h"
#include "gtest/gtest.h"

namespace sotto::sim {
namespace {

TEST(Regress, AResumedNodeRevivesNoStoppedMember) {
  for (uint64_t seed = 1; seed <= 16; ++seed) {
    const uint32_t nodes = (seed - 1) % 8 < 4 ? 5 : 9;
    WorldOptions options{.scenario = "revival_after_a_pause", .seed = seed, .nodes = nodes};
    options.protocol.show_left = options.protocol.show_dead = Duration::Minutes(1);
    options.protocol.keep_left = options.protocol.keep_dead = Duration::Minutes(3);
    World world(options);
    world.StartAll();
    ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(15), "start")) << world.Report();
    const uint32_t frozen = 3, stopped = 4;
    if (seed > 8) {
      // The member's new Alive is still in the frozen node's broadcast queue.
      bool has_news = false;
      world.Watch([&](uint32_t node, const Event& event) {
        has_news |= node == frozen && event.member == world.name(stopped);
      });
      world.SetTags(stopped, {{"role", "new"}});
      ASSERT_TRUE(world.RunUntil([&] { return has_news; }, Duration::Seconds(15)));
      world.Watch({});
    }
    world.Pause(frozen);
    world.RunFor(Duration::Minutes(1));
    if (seed % 2 == 0) world.Leave(stopped);
    world.RunFor(Duration::Seconds(5));
    world.Crash(stopped);
    world.RunFor(Duration::Minutes(5));
    world.Watch([&](uint32_t node, const Event& event) {
      EXPECT_TRUE(node == frozen || event.member != world.name(stopped))
          << "seed " << seed << ": " << ToString(event.kind);
    });
    world.Resume(frozen);
    world.RunFor(Duration::Minutes(1));
    for (uint32_t node = 0; node < frozen; ++node) {
      EXPECT_EQ(world.StateAt(node, world.name(frozen)), MemberState::kAlive);
      EXPECT_EQ(world.StateAt(frozen, world.name(node)), MemberState::kAlive);
    }
    // It passes on the members that have answered since.
    EXPECT_EQ(world.core(frozen).MakeSyncTable().statements.size(), nodes - 1);
  }
}

TEST(Regress, AResumedNodeSoonPassesOnAllMembersAgain) {
  constexpr uint32_t kNodes = 60, kFrozen = 3;
  World world({.scenario = "full_list_after_a_pause", .seed = 1, .nodes = kNodes});
  world.StartAll();
  ASSERT_TRUE(world.ExpectAgreement(Duration::Seconds(60), "start")) << world.Report();
  world.Pause(kFrozen);
  world.RunFor(Duration::Seconds(100));
  world.Resume(kFrozen);
  world.RunFor(Duration::Seconds(15));
  EXPECT_EQ(world.core(kFrozen).MakeSyncTable().statements.size(), kNodes);
}

}  // namespace
}  // namespace sotto::sim
