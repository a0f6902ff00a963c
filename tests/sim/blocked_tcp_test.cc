// A node reaches every member over UDP, but only one over TCP. It must sync with that member.
#include <cstdint>
#include <string>

#include "gossip/testing/world.h"
#include "gtest/gtest.h"

namespace sotto::sim {
namespace {

class BlockedTcpTest : public ::testing::Test {
 protected:
  static constexpr uint32_t kReachable = 0;
  static constexpr uint32_t kBlocked = 1;
  static constexpr uint32_t kNode = 3;
  static constexpr uint64_t kSeeds = 20;

  // The seed varies the order of the probe ring, and the probes' phase.
  static void StartBehindFirewall(World& world) {
    const uint64_t seed = world.options().seed;
    for (uint32_t node = 0; node < world.size(); ++node) {
      world.Rename(node, "s" + std::to_string(seed) + "n" + std::to_string(node));
      world.SetState(node, {{"k", "old"}});
    }
    world.StartAll();
    world.RunFor(Duration::Seconds(20) + Duration::Millis(137) * static_cast<int64_t>(seed));
    ASSERT_TRUE(world.Agreed()) << world.Report();
    SetFirewall(world, false);
  }

  // No member can dial kNode, so only its own syncs repair it.
  static void SetFirewall(World& world, bool drops_gossip) {
    for (uint32_t other = 0; other < world.size(); ++other) {
      world.network().Set(kNode, other, {.drops_streams = other != kReachable});
      world.network().Set(other, kNode, {.drops_datagrams = drops_gossip, .drops_streams = true});
    }
  }

  static void BlockAllTcp(World& world, uint32_t node) {
    for (uint32_t other = 0; other < world.size(); ++other) {
      world.network().Set(node, other, {.drops_streams = true});
      world.network().Set(other, node, {.drops_streams = true});
    }
  }

  static void MissGossip(World& world) {
    SetFirewall(world, true);
    world.RunFor(Duration::Millis(900));
    SetFirewall(world, false);
  }

  // Each value is too large for a datagram, so kNode keeps trying to fetch it.
  static void KeepWriting(World& world, uint32_t writer, int count = 0) {
    world.SetState(writer, {{"k", std::to_string(count) + std::string(3'000, 'v')}});
    world.After(Duration::Seconds(2),
                [&world, writer, count] { KeepWriting(world, writer, count + 1); });
  }

  static std::string ValueOf(const World& world, uint32_t owner) {
    return world.documents(kNode).at(world.name(owner)).entries->at("k");
  }
};

TEST_F(BlockedTcpTest, AStartingNodeIsReadyAfterOneFailedDial) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    World world({.seed = seed, .nodes = seed % 2 == 0 ? 4U : 12U});
    StartBehindFirewall(world);
    KeepWriting(world, kBlocked);
    world.Restart(kNode);
    ASSERT_TRUE(world.RunUntil([&] { return world.is_state_ready(kNode); }, Duration::Seconds(6)))
        << seed;
    EXPECT_EQ(world.documents(kNode).size(), world.size()) << seed;
  }
}

TEST_F(BlockedTcpTest, AMissedStateChangeIsRepaired) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    World world({.seed = seed, .nodes = 4});
    StartBehindFirewall(world);
    world.SetState(kBlocked, {{"k", "new"}});
    MissGossip(world);
    EXPECT_TRUE(
        world.RunUntil([&] { return ValueOf(world, kBlocked) == "new"; }, Duration::Seconds(20)))
        << seed;
  }
}

TEST_F(BlockedTcpTest, AMissedMembershipChangeIsRepaired) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    World world({.seed = seed, .nodes = 4});
    StartBehindFirewall(world);
    world.SetTags(kReachable, {{"role", "new"}});
    MissGossip(world);
    EXPECT_TRUE(world.RunUntil([&] { return world.Agreed(); }, Duration::Seconds(20))) << seed;
  }
}

// The fetch may wait for the running dial and for a repair. Each takes 3 s to fail.
TEST_F(BlockedTcpTest, AFetchFromAReachableMemberGoesBeforeThoseFromBlockedMembers) {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    World world({.seed = seed, .nodes = 6});
    StartBehindFirewall(world);
    for (const uint32_t writer : {1, 2, 4, 5}) {
      BlockAllTcp(world, writer);
      KeepWriting(world, writer);
    }
    world.RunFor(Duration::Seconds(30 + static_cast<int64_t>(seed)));
    const std::string large(3'000, 'v');
    world.SetState(kReachable, {{"k", large}});
    EXPECT_TRUE(
        world.RunUntil([&] { return ValueOf(world, kReachable) == large; }, Duration::Seconds(7)))
        << seed;
  }
}

// A successful sync with another member would be wasted, and would hide STATE_SYNC_FAILING.
TEST_F(BlockedTcpTest, ADocumentThatOnlyABlockedMemberHasIsRequestedFromNoOtherMember) {
  ProtocolOptions no_routine_syncs = ProtocolOptions::Lan();
  no_routine_syncs.sync_interval = Duration::Seconds(600);
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    World world({.seed = seed, .nodes = 4, .protocol = no_routine_syncs});
    StartBehindFirewall(world);
    BlockAllTcp(world, kBlocked);
    const std::string large(3'000, 'v');
    world.SetState(kBlocked, {{"k", large}});
    // Every dial to kReachable is now counted as a busy reply.
    world.SetBusy(kReachable, 100);
    world.counters() = {};
    world.RunFor(Duration::Seconds(60));
    EXPECT_EQ(world.counters().syncs_busy, 0U) << seed;
    EXPECT_EQ(ValueOf(world, kBlocked), "old") << seed;
    world.SetBusy(kReachable, 0);
    world.network().SetAll({});
    EXPECT_TRUE(
        world.RunUntil([&] { return ValueOf(world, kBlocked) == large; }, Duration::Seconds(40)))
        << seed;
  }
}

}  // namespace
}  // namespace sotto::sim
