// What member state costs and how fast it spreads, counted in the simulator.
#include <cstdint>
#include <iterator>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/testing/world.h"
#include "gtest/gtest.h"

namespace sotto::sim {
namespace {

constexpr Duration kSecond = Duration::Seconds(1);

void StartCluster(World& world) {
  world.StartAll();
  ASSERT_TRUE(world.ExpectAgreement(kSecond * 30, "start")) << world.Report();
  world.RunFor(kSecond * 15);
}

std::string ValueAt(const World& world, uint32_t node, uint32_t owner, const std::string& key) {
  const auto found = world.documents(node).find(world.name(owner));
  if (found == world.documents(node).end() || !found->second.visible) return "hidden";
  return found->second.entries->contains(key) ? found->second.entries->at(key) : "unset";
}

bool AllSee(const World& world, uint32_t owner, const std::string& key, const std::string& value) {
  for (uint32_t node = 0; node < world.size(); ++node) {
    if (world.running(node) && ValueAt(world, node, owner, key) != value) return false;
  }
  return true;
}

// 512 keys and almost 64 KiB.
StateEntries FullDocument() {
  StateEntries entries{{"k", "0"}};
  for (int i = 1; i < 512; ++i) entries["key" + std::to_string(i)].assign(120, 'v');
  return entries;
}

// Writes 500 times a second until the world ends.
void WriteFlatOut(World& world, uint32_t node, size_t value_bytes, int count = 0) {
  world.SetState(node, {{"k", std::to_string(count) + std::string(value_bytes, 'v')}});
  world.After(Duration::Millis(2), [&world, node, value_bytes, count] {
    WriteFlatOut(world, node, value_bytes, count + 1);
  });
}

Duration TimeUntilDead(World& world, uint32_t victim) {
  const Instant start = world.now();
  const auto is_dead_everywhere = [&] {
    for (uint32_t node = 0; node < world.size(); ++node) {
      if (node != victim && world.StateAt(node, world.name(victim)) != MemberState::kDead) {
        return false;
      }
    }
    return true;
  };
  EXPECT_TRUE(world.RunUntil(is_dead_everywhere, world.DeathBound())) << world.Report();
  return world.now() - start;
}

// Fixed delays make runs comparable although they send different numbers of datagrams.
void UseFixedDelays(World& world) {
  world.network().SetAll({.delay_min = Duration::Millis(1), .delay_max = Duration::Millis(1)});
}

TEST(StateCost, AnIdleClusterSendsOnlyADigest) {
  const auto idle_minute = [](bool is_used) {
    World world({.nodes = 8});
    UseFixedDelays(world);
    for (uint32_t node = 0; node < world.size(); ++node) {
      if (is_used) world.SetState(node, FullDocument());
    }
    StartCluster(world);
    EXPECT_TRUE(is_used || world.counters().state_syncs + world.counters().state_bytes == 0);
    world.counters() = {};
    world.RunFor(kSecond * 60);
    EXPECT_EQ(world.counters().state_syncs + world.counters().state_bytes, 0u);
    return world.counters();
  };
  const WorldCounters unused = idle_minute(false);
  const WorldCounters used = idle_minute(true);
  ASSERT_GT(unused.acks, 400u);
  EXPECT_EQ(used.datagrams, unused.datagrams);
  EXPECT_EQ(used.message_bytes + used.bytes, unused.message_bytes + unused.bytes + 9 * used.acks);
}

TEST(IdleCost, OnlyRoutineSyncsOpenStreams) {
  World world({.nodes = 20});
  StartCluster(world);
  world.counters() = {};
  world.RunFor(ProtocolOptions::Lan().sync_interval);
  const WorldCounters& idle = world.counters();
  EXPECT_EQ(idle.stream_pings + idle.event_syncs + idle.state_syncs + idle.syncs_merged, 0u);
  EXPECT_GT(idle.syncs_equal, 0u);
  EXPECT_LE(idle.syncs_equal, 2 * world.size());
}

TEST(StateCost, AFlatOutWriterDoesNotDelayFailureDetection) {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    std::vector<Duration> times;
    // No writer, deltas that fill a datagram, and values that need TLS.
    for (const size_t value_bytes : {0u, 800u, 2'000u}) {
      World world({.seed = seed, .nodes = 8});
      UseFixedDelays(world);
      StartCluster(world);
      world.ForbidFalseDeaths(true);
      const Instant start = world.now();
      if (value_bytes > 0) WriteFlatOut(world, 1, value_bytes);
      world.RunFor(kSecond * 3);
      world.Crash(5);
      times.push_back(TimeUntilDead(world, 5));
      const auto seconds = static_cast<uint64_t>((world.now() - start).seconds()) + 1;
      EXPECT_LE(world.core(1).counters().state_signed, 5 + 5 * seconds);
      EXPECT_LE(world.core(2).counters().state_syncs, 4 + 2 * seconds);
      EXPECT_EQ(world.core(1).incarnation().counter(), 0u);
      EXPECT_EQ(ValueAt(world, 2, 1, "k") == "hidden", value_bytes == 0);
    }
    EXPECT_EQ(times[1].millis(), times[0].millis()) << seed;
    EXPECT_EQ(times[2].millis(), times[0].millis()) << seed;
  }
}

TEST(StateCost, AWriterThatCannotReceiveIsStillDeclaredDead) {
  std::vector<Duration> times;
  for (const bool writes : {false, true}) {
    World world({.nodes = 5});
    UseFixedDelays(world);
    StartCluster(world);
    if (writes) WriteFlatOut(world, 1, 10);
    for (const uint32_t other : {0u, 2u, 3u, 4u}) world.network().CutOneWay(other, 1);
    times.push_back(TimeUntilDead(world, 1));
    EXPECT_EQ(ValueAt(world, 0, 1, "k"), "hidden");
  }
  EXPECT_LE(times[1].millis(), times[0].millis() + 100);
}

TEST(StateSpread, OneKeyOfAFullDocumentTravelsWithoutTls) {
  for (const auto& [nodes, limit_ms] : {std::pair{3u, 100}, std::pair{100u, 1'000}}) {
    World world({.nodes = nodes});
    StateEntries entries = FullDocument();
    world.SetState(0, entries);
    StartCluster(world);
    ASSERT_TRUE(AllSee(world, 0, "k", "0"));
    world.counters() = {};
    for (const char* value : {"1", "2", "3"}) {
      entries["k"] = value;
      entries.erase(std::prev(entries.end()));
      world.SetState(0, entries);
      EXPECT_TRUE(
          world.RunUntil([&] { return AllSee(world, 0, "k", value); }, Duration::Millis(limit_ms)));
      world.RunFor(kSecond * 2);
    }
    EXPECT_EQ(*world.documents(nodes - 1).at("n0").entries, entries);
    EXPECT_EQ(world.counters().state_syncs, 0u);
    EXPECT_FALSE(world.failed()) << world.Report();
  }
}

TEST(StateSpread, AMissedChangeIsRepairedEvenWhileAnotherMemberKeepsWriting) {
  for (const bool is_busy : {false, true}) {
    World world({.nodes = 5});
    StartCluster(world);
    if (is_busy) WriteFlatOut(world, 1, 10);
    world.network().SetAll({.loss_percent = 100});
    world.SetState(0, {{"k", "lost"}});
    world.RunFor(Duration::Millis(200));
    world.network().SetAll({});
    ASSERT_EQ(ValueAt(world, 2, 0, "k"), "hidden");
    EXPECT_TRUE(world.RunUntil([&] { return AllSee(world, 0, "k", "lost"); },
                               kSecond * (is_busy ? 20 : 4)));
  }
}

TEST(StateRestart, ARollingRestartNeverHidesADocumentAtAReadyNode) {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    World world({.seed = seed, .nodes = 5});
    for (uint32_t node = 0; node < world.size(); ++node) world.SetState(node, {{"k", "v"}});
    StartCluster(world);
    int gaps = 0;
    world.WatchState([&](uint32_t node, const Action&) {
      for (uint32_t owner = 0; owner < world.size() && world.is_state_ready(node); ++owner) {
        gaps += ValueAt(world, node, owner, "k") != "v";
      }
    });
    for (uint32_t node = 0; node < world.size(); ++node) {
      world.Crash(node);
      world.RunFor(kSecond);
      world.Restart(node);
      EXPECT_FALSE(world.is_state_ready(node));
      EXPECT_TRUE(world.RunUntil([&] { return world.is_state_ready(node); }, kSecond));
    }
    world.RunFor(kSecond * 30);
    EXPECT_EQ(gaps, 0) << seed;
  }
}

TEST(StateRestart, ARestartWithoutADocumentRemovesThePreviousOneEarly) {
  World world({.nodes = 3});
  world.SetState(2, {{"k", "v"}});
  StartCluster(world);
  world.Crash(2);
  world.SetState(2, {});
  world.Restart(2);
  EXPECT_TRUE(world.RunUntil([&] { return AllSee(world, 2, "k", "unset"); }, kSecond * 2));
}

TEST(StateRestart, ANodeWithoutPeersIsReadyAtOnceOnlyOnItsFirstBoot) {
  World world({.nodes = 1});
  world.Start(0, {});
  EXPECT_TRUE(world.is_state_ready(0));
  world.Restart(0);
  world.RunFor(kSecond * 9);
  EXPECT_FALSE(world.is_state_ready(0));
  world.RunFor(kSecond * 2);
  EXPECT_TRUE(world.is_state_ready(0));
}

TEST(StateRestart, ANodeThatCannotFetchTheDocumentsIsNotReady) {
  World world({.nodes = 2});
  world.SetState(0, {{"k", "v"}});
  world.Start(0, {});
  world.RunFor(kSecond);
  world.Watch([&](uint32_t node, const Event& event) {
    if (node == 1 && event.kind == EventKind::kAnnounced) world.SetBusy(0, 100);
  });
  world.Start(1, {0});
  world.RunFor(kSecond * 60);
  EXPECT_TRUE(world.Agreed());
  EXPECT_FALSE(world.is_state_ready(1));
  world.SetBusy(0, 0);
  EXPECT_TRUE(world.RunUntil([&] { return world.is_state_ready(1); }, kSecond * 40));
  EXPECT_EQ(ValueAt(world, 1, 0, "k"), "v");
}

TEST(StateRestart, TwoNodesThatRestartTogetherAreReadyOnlyWithEachOthersDocument) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    World world({.seed = seed, .nodes = 4});
    for (uint32_t node = 0; node < world.size(); ++node) world.SetState(node, {{"k", "v"}});
    StartCluster(world);
    world.network().SetAll({.loss_percent = 10, .delay_max = Duration::Millis(40)});
    world.WatchState([&](uint32_t node, const Action& action) {
      if (!std::holds_alternative<StateReady>(action)) return;
      for (uint32_t owner = 0; owner < world.size(); ++owner) {
        EXPECT_EQ(ValueAt(world, node, owner, "k"), "v") << seed;
      }
    });
    world.Restart(2);
    world.Restart(3);
    EXPECT_TRUE(world.RunUntil([&] { return world.is_state_ready(2) && world.is_state_ready(3); },
                               kSecond * 9));
  }
}

TEST(StateSpread, AChangeDuringAPartitionArrivesRightAfterItsOwnerReturns) {
  for (const auto& [nodes, seed] : {std::pair{5u, 1u}, {5u, 2u}, {5u, 3u}, {30u, 1u}}) {
    World world({.seed = seed, .nodes = nodes});
    world.SetState(3, {{"k", "passing"}});
    StartCluster(world);
    WriteFlatOut(world, 1, 10);
    world.network().Isolate(3);
    TimeUntilDead(world, 3);
    world.SetState(3, {{"k", "draining"}});
    world.RunFor(kSecond * 5);
    world.network().MendAll();
    ASSERT_TRUE(
        world.RunUntil([&] { return ValueAt(world, 0, 3, "k") != "hidden"; }, world.HealBound()));
    const auto is_outdated_nowhere = [&] {
      for (uint32_t node = 0; node < world.size(); ++node) {
        if (world.documents(node).at("n3").entries->at("k") != "draining") return false;
      }
      return true;
    };
    EXPECT_TRUE(world.RunUntil(is_outdated_nowhere, kSecond)) << nodes << " " << seed;
  }
}

// Isolates n3 until it is dead everywhere. With `udp_only`, every node then refuses syncs.
void IsolateOwner(World& world, bool udp_only) {
  world.SetState(3, {{"k", "old"}});
  StartCluster(world);
  world.network().Isolate(3);
  TimeUntilDead(world, 3);
  for (uint32_t node = 0; node < world.size() && udp_only; ++node) world.SetBusy(node, 100);
}

void ExpectNoMoreSyncs(World& world) {
  world.RunFor(kSecond * 10);
  world.counters() = {};
  world.RunFor(kSecond * 60);
  EXPECT_EQ(world.counters().state_syncs + world.counters().state_bytes, 0u);
}

TEST(StateReturn, AKeyThatWasDeletedDuringAPartitionNeverReappears) {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    const bool udp_only = seed % 2 == 0, needs_tls = seed > 4;
    World world({.seed = seed, .nodes = 5});
    IsolateOwner(world, udp_only);
    world.SetState(3, {{"other", std::string(needs_tls ? 2'000 : 10, 'v')}});
    world.RunFor(kSecond * 5);
    world.WatchState(
        [&](uint32_t node, const Action&) { EXPECT_NE(ValueAt(world, node, 3, "k"), "old"); });
    world.network().MendAll();
    ASSERT_TRUE(world.ExpectAgreement(world.HealBound(), "heal")) << world.Report();
    if (udp_only && needs_tls) {
      world.RunFor(kSecond * 20);
      EXPECT_EQ(ValueAt(world, 0, 3, "k"), "hidden");
      for (uint32_t node = 0; node < world.size(); ++node) world.SetBusy(node, 0);
      world.RunFor(kSecond * 10);
    }
    EXPECT_TRUE(world.RunUntil([&] { return AllSee(world, 3, "k", "unset"); }, kSecond)) << seed;
    ExpectNoMoreSyncs(world);
  }
}

TEST(StateReturn, AnUnchangedDocumentReturnsQuicklyWithOnlyUdpAndABusyWriter) {
  for (const uint32_t nodes : {5u, 30u}) {
    World world({.nodes = nodes});
    IsolateOwner(world, true);
    WriteFlatOut(world, 1, 10);
    world.RunFor(kSecond * 5);
    world.network().MendAll();
    ASSERT_TRUE(world.ExpectAgreement(world.HealBound(), "heal")) << world.Report();
    EXPECT_TRUE(world.RunUntil([&] { return AllSee(world, 3, "k", "old"); }, kSecond)) << nodes;
  }
}

TEST(StateReturn, OtherMembersConfirmADocumentIfItsOwnerIsUnreachable) {
  for (const bool udp_only : {false, true}) {
    World world({.nodes = 5});
    IsolateOwner(world, udp_only);
    world.network().MendAll();
    world.network().CutBoth(0, 3);
    ASSERT_TRUE(world.RunUntil([&] { return world.StateAt(0, "n3") == MemberState::kAlive; },
                               world.HealBound()));
    EXPECT_TRUE(world.RunUntil([&] { return AllSee(world, 3, "k", "old"); }, kSecond * 10));
    ExpectNoMoreSyncs(world);
  }
}

TEST(StateJoin, ALoneNodeIsNotReadyDuringItsFirstJoin) {
  World world({.nodes = 2});
  world.SetState(0, {{"k", "v"}});
  world.Start(0, {});
  world.Start(1, {});
  WriteFlatOut(world, 0, 10);
  ASSERT_TRUE(world.is_state_ready(1));
  world.AddContact(1, 0);
  EXPECT_FALSE(world.is_state_ready(1));
  EXPECT_TRUE(world.RunUntil([&] { return world.is_state_ready(1); }, kSecond * 2));
  EXPECT_NE(ValueAt(world, 1, 0, "k"), "hidden");
}

TEST(StateJoin, ANodeThatTimedOutAloneFetchesTheDocumentsWhenItReachesTheCluster) {
  World world({.nodes = 3});
  world.SetState(0, {{"k", "v"}});
  world.Start(0, {});
  world.Start(1, {0});
  world.RunFor(kSecond * 5);
  WriteFlatOut(world, 1, 10);
  world.network().Isolate(2);
  world.Start(2, {});
  world.AddContact(2, 0);
  ASSERT_TRUE(world.RunUntil([&] { return world.is_state_ready(2); }, kSecond * 11));
  world.AddContact(2, 1);
  EXPECT_TRUE(world.is_state_ready(2)) << "only the first join resets readiness";
  world.network().MendAll();
  ASSERT_TRUE(world.RunUntil([&] { return world.StateAt(2, "n0").has_value(); }, kSecond * 60));
  EXPECT_TRUE(
      world.RunUntil([&] { return ValueAt(world, 2, 0, "k") == "v"; }, Duration::Millis(500)));
}

}  // namespace
}  // namespace sotto::sim
