// A member restarts before it is declared dead, so its new process gets the old one's TCP probes.
#include <gtest/gtest.h>

#include <cstdint>
#include <functional>

#include "gossip/testing/world.h"

namespace sotto::sim {
namespace {

// Node 0 has no contacts. The last address is unused.
void ExpectRejoinWithoutDeath(Duration limit, const std::function<void(World&)>& restart) {
  for (const uint32_t members : {2, 3, 8}) {
    for (uint64_t seed = 1; seed <= 4; ++seed) {
      SCOPED_TRACE(::testing::Message() << members << " members, seed " << seed);
      World world({.scenario = "restart_test", .seed = seed, .nodes = members + 1});
      world.Start(0, {});
      for (uint32_t node = 1; node < members; ++node) world.Start(node, {0});
      world.RunFor(Duration::Seconds(20));
      ASSERT_TRUE(world.Agreed()) << world.WhyNotAgreed();
      restart(world);
      ASSERT_TRUE(world.ExpectAgreement(limit, "restart")) << world.Report();
      world.RunFor(Duration::Seconds(30));
      EXPECT_EQ(world.counters().false_deaths + world.counters().true_deaths, 0U);
      EXPECT_FALSE(world.failed()) << world.Report();
    }
  }
}

TEST(QuickRestart, WithoutContacts) {
  for (const BootFile file : {BootFile::kKept, BootFile::kLost}) {
    ExpectRejoinWithoutDeath(Duration::Seconds(5),
                             [file](World& world) { world.Restart(0, file); });
  }
}

TEST(QuickRestart, WithoutContactsOrUdp) {
  ExpectRejoinWithoutDeath(Duration::Seconds(10), [](World& world) {
    for (uint32_t node = 1; node < world.size(); ++node) {
      world.network().Set(0, node, {.drops_datagrams = true});
      world.network().Set(node, 0, {.drops_datagrams = true});
    }
    world.RunFor(Duration::Seconds(20));
    world.Restart(0);
  });
}

TEST(QuickRestart, WithoutOutboundTcp) {
  ExpectRejoinWithoutDeath(Duration::Seconds(15), [](World& world) {
    world.SetState(1, {{"role", "web"}});
    world.RunFor(Duration::Seconds(2));
    for (uint32_t node = 0; node < world.size(); ++node) {
      world.network().Set(1, node, {.drops_streams = true});
    }
    world.Restart(1);
    world.SetState(1, {{"role", "drained"}});
    const auto has_new_state = [&world] {
      const auto found = world.documents(0).find("n1");
      return found != world.documents(0).end() && found->second.entries &&
             *found->second.entries == world.stored_state(1);
    };
    EXPECT_TRUE(world.RunUntil(has_new_state, Duration::Seconds(10)));
  });
}

TEST(QuickRestart, WithAFrozenContact) {
  ExpectRejoinWithoutDeath(Duration::Seconds(40), [](World& world) {
    const uint32_t contact = world.size() - 1;
    world.Start(contact, {});
    world.Pause(contact);
    world.Crash(1);
    world.Start(1, {contact});
    world.RunFor(Duration::Seconds(20));
    world.Crash(contact);
  });
}

TEST(QuickRestart, AProcessThatCannotAnnounceItselfDoesNotKeepItsPredecessorAlive) {
  World world({.scenario = "restart_test", .nodes = 3});
  world.StartAll();
  world.RunFor(Duration::Seconds(20));
  world.FailDisk(2, true);
  world.Restart(2, BootFile::kLost);
  EXPECT_TRUE(world.RunUntil([&] { return world.StateAt(0, "n2") == MemberState::kDead; },
                             world.DeathBound()));
}

}  // namespace
}  // namespace sotto::sim
