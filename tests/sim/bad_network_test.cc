// Tests membership with blocked UDP, broken links, short outages and uneven partitions.
#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "gossip/protocol/reach.h"
#include "gossip/testing/world.h"

namespace sotto::sim {
namespace {

constexpr Duration kTenSeconds = Duration::Seconds(10);

void ForEachSeed(uint32_t nodes, uint64_t seeds, const std::function<void(World&)>& test,
                 const ProtocolOptions& protocol = {}) {
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    SCOPED_TRACE(std::to_string(nodes) + " nodes, seed " + std::to_string(seed));
    World world({.scenario = "bad_network", .seed = seed, .nodes = nodes, .protocol = protocol});
    world.StartAll();
    ASSERT_TRUE(world.ExpectAgreement(Duration::Minutes(1), "start")) << world.Report();
    world.RunFor(world.rng().Between(kTenSeconds, kTenSeconds * 2));
    test(world);
    EXPECT_FALSE(world.failed()) << world.Report();
  }
}

// Sets both directions between the first `count` nodes and the others.
void SetLinksOfFirst(World& world, uint32_t count, const LinkQuality& quality) {
  for (uint32_t inside = 0; inside < count; ++inside) {
    for (uint32_t outside = count; outside < world.size(); ++outside) {
      world.network().Set(inside, outside, quality);
      world.network().Set(outside, inside, quality);
    }
  }
}

// The `bridges` nodes that follow the first `count` still reach both sides.
void CutOffFirst(World& world, uint32_t count, uint32_t bridges = 0) {
  for (uint32_t inside = 0; inside < count; ++inside) {
    for (uint32_t outside = count + bridges; outside < world.size(); ++outside) {
      world.network().CutBoth(inside, outside);
    }
  }
}

bool AllHaveStateOf(const World& world, uint32_t owner) {
  for (uint32_t node = 0; node < world.size(); ++node) {
    const auto found = world.documents(node).find(world.name(owner));
    if (found == world.documents(node).end()) return false;
    if (*found->second.entries != world.stored_state(owner)) return false;
  }
  return true;
}

TEST(TcpOnly, ChangesTravelBothWaysWithinTenSeconds) {
  ForEachSeed(8, 10, [](World& world) {
    SetLinksOfFirst(world, 1, {.drops_datagrams = true});
    for (uint32_t change = 0; change < 6; ++change) {
      const uint32_t owner = change / 3;
      world.SetTags(owner, {{"change", std::to_string(change)}});
      world.SetState(owner, {{"change", std::to_string(change)}});
      world.RunFor(kTenSeconds);
      EXPECT_TRUE(world.Agreed()) << change << ": " << world.WhyNotAgreed();
      EXPECT_TRUE(AllHaveStateOf(world, owner)) << change;
      EXPECT_TRUE(world.core(0).standing().relayed.empty());
    }
  });
}

TEST(TcpOnly, ChangesTravelWithinTenSecondsWhileBothSidesKeepWriting) {
  for (const uint32_t nodes : {2u, 8u}) {
    ForEachSeed(nodes, 5, [](World& world) {
      SetLinksOfFirst(world, 1, {.drops_datagrams = true});
      for (int second = 0; second < 10; ++second) {
        world.SetState(0, {{"second", std::to_string(second)}});
        world.SetState(1, {{"second", std::to_string(second)}});
        world.RunFor(Duration::Seconds(1));
      }
      EXPECT_TRUE(world.documents(0).contains(world.name(1)));
      EXPECT_TRUE(world.documents(1).contains(world.name(0)));
      world.RunFor(kTenSeconds);
      EXPECT_TRUE(AllHaveStateOf(world, 0) && AllHaveStateOf(world, 1));
      world.counters() = {};
      world.RunFor(kTenSeconds);
      EXPECT_EQ(world.counters().state_syncs, 0u);
    });
  }
}

TEST(TcpOnly, AnyLostHostIsKnownWithinTenSeconds) {
  ForEachSeed(8, 14, [](World& world) {
    SetLinksOfFirst(world, 1, {.drops_datagrams = true});
    world.RunFor(kTenSeconds);
    const auto victim = static_cast<uint32_t>(1 + world.options().seed % 7);
    world.network().Isolate(victim);
    world.Crash(victim);
    EXPECT_TRUE(world.RunUntil([&] { return world.Agreed(); }, kTenSeconds))
        << world.WhyNotAgreed();
  });
}

TEST(TcpOnly, AClusterWithoutUdpDetectsACrashAndReportsNoMinority) {
  ForEachSeed(16, 5, [](World& world) {
    world.ForbidFalseDeaths(true);
    world.Watch([](uint32_t, const Event& event) { EXPECT_NE(event.kind, EventKind::kMinority); });
    world.network().SetAll({.drops_datagrams = true});
    world.RunFor(kTenSeconds);
    world.Crash(3);
    EXPECT_TRUE(world.RunUntil([&] { return world.Agreed(); }, kTenSeconds * 3));
  });
}

TEST(BrokenLink, BothEndsNameEachOtherUntilItHeals) {
  ForEachSeed(3, 10, [](World& world) {
    world.network().CutBoth(0, 1);
    world.RunFor(kTenSeconds * 3);
    EXPECT_EQ(world.core(0).standing().relayed, std::vector<std::string>{"n1"});
    EXPECT_EQ(world.core(1).standing().relayed, std::vector<std::string>{"n0"});
    EXPECT_TRUE(world.core(2).standing().relayed.empty());
    world.network().MendAll();
    world.RunFor(Duration::Seconds(2));
    EXPECT_TRUE(world.core(0).standing().relayed.empty());
    EXPECT_TRUE(world.core(1).standing().relayed.empty());
  });
}

// How many members answer an agent query within the agent's shortest timeout.
size_t CountAgentAnswers(World& world, uint32_t sender) {
  size_t answered = 0;
  world.WatchSaid([&](uint32_t node, const Action& action) {
    if (const auto* asked = std::get_if<DeliverQuery>(&action)) {
      EXPECT_TRUE(world.Answer(node, asked->query.id, "yes"));
    }
    if (const auto* ended = std::get_if<QueryEnded>(&action)) answered = ended->summary.answered;
  });
  world.Query(sender, {.name = "_sotto/keys", .timeout = Duration::Seconds(1)});
  world.RunFor(Duration::Seconds(2));
  world.WatchSaid([](uint32_t, const Action&) {});
  return answered;
}

TEST(TcpOnly, AgentQueriesAreAnsweredBothWays) {
  ForEachSeed(12, 5, [](World& world) {
    SetLinksOfFirst(world, 1, {.drops_datagrams = true});
    for (const uint32_t sender : {0, 1, 0, 1}) EXPECT_EQ(CountAgentAnswers(world, sender), 12u);
  });
}

TEST(TcpOnly, AMemberWithoutUdpRelaysAroundABrokenLink) {
  ForEachSeed(3, 5, [](World& world) {
    SetLinksOfFirst(world, 1, {.drops_datagrams = true});
    EXPECT_EQ(CountAgentAnswers(world, 0), 3u);
    world.network().CutBoth(0, 2);
    EXPECT_EQ(CountAgentAnswers(world, 0), 3u);
  });
}

TEST(TcpOnly, ASenderWhoseClockIsBehindCatchesUp) {
  ForEachSeed(3, 5, [](World& world) {
    SetLinksOfFirst(world, 1, {.drops_datagrams = true});
    for (int i = 0; i < 10; ++i) world.Query(1, {.name = "_sotto/ping"});
    world.RunFor(kTenSeconds);
    world.Restart(2);
    world.RunFor(kTenSeconds * 2);
    CountAgentAnswers(world, 0);
    EXPECT_EQ(CountAgentAnswers(world, 0), 3u);
  });
}

TEST(BrokenLink, AgentQueriesUseARelayUntilItHeals) {
  ForEachSeed(4, 10, [](World& world) {
    const auto count_streams = [&] {
      const uint64_t before = world.counters().stream_queries;
      EXPECT_EQ(CountAgentAnswers(world, 0), 4u);
      return world.counters().stream_queries - before;
    };
    EXPECT_EQ(count_streams(), 0u);
    world.network().CutBoth(0, 1);
    EXPECT_EQ(count_streams(), 3u) << "the direct attempt, and two streams for the relay";
    EXPECT_EQ(count_streams(), 2u);
    world.network().MendAll();
    count_streams();
    EXPECT_EQ(count_streams(), 0u);
  });
}

// How n0 reaches n1, as n2 learns it from the query behind `sotto reach`.
Reach AskReach(World& world) {
  std::string answer;
  world.WatchSaid([&](uint32_t, const Action& action) {
    const auto* replied = std::get_if<QueryReplied>(&action);
    if (replied && replied->reply.from == "n0") answer = replied->reply.payload;
  });
  world.Query(2, {.name = "_sotto/reach"});
  world.RunUntil([&] { return !answer.empty(); }, kTenSeconds);
  world.WatchSaid([](uint32_t, const Action&) {});
  const auto reach = DecodeReach(answer, std::vector<std::string>{"n0", "n1", "n2", "n3"});
  return reach ? reach->at(1) : Reach::kNotAsked;
}

TEST(BrokenLink, TheReachQueryAgreesWithTheWarning) {
  ForEachSeed(4, 10, [](World& world) {
    const auto warns = [&] { return !world.core(0).standing().relayed.empty(); };
    world.network().CutBoth(0, 1);
    ASSERT_TRUE(world.RunUntil(warns, Duration::Minutes(1)));
    EXPECT_EQ(AskReach(world), Reach::kNothing);
    world.network().MendAll();
    ASSERT_TRUE(world.RunUntil([&] { return !warns(); }, kTenSeconds));
    EXPECT_EQ(AskReach(world), Reach::kDatagram);
  });
}

TEST(BrokenLink, TheReachQueryShowsALinkThatHealsOnlyForTcp) {
  ForEachSeed(4, 10, [](World& world) {
    const auto warns = [&] { return !world.core(0).standing().relayed.empty(); };
    world.network().CutBoth(0, 1);
    ASSERT_TRUE(world.RunUntil(warns, Duration::Minutes(1)));
    LinkQuality only_tcp;
    only_tcp.drops_datagrams = true;
    world.network().Set(0, 1, only_tcp);
    world.network().Set(1, 0, only_tcp);
    world.network().MendAll();
    ASSERT_TRUE(world.RunUntil([&] { return !warns(); }, Duration::Minutes(1)));
    EXPECT_EQ(AskReach(world), Reach::kStream);
  });
}

TEST(BrokenLink, APartialPartitionSettlesAndBlamesNoAddress) {
  ForEachSeed(16, 3, [](World& world) {
    CutOffFirst(world, 7, 1);
    world.RunFor(Duration::Minutes(5));
    const uint64_t accused = world.counters().accused;
    EXPECT_LE(accused, 3 * world.size()) << "a few per member, and not one per link";
    world.RunFor(Duration::Minutes(1));
    EXPECT_EQ(world.counters().accused, accused);
    EXPECT_EQ(world.core(0).standing().relayed.size(), 8U);
    world.network().MendAll();
    world.RunFor(Duration::Seconds(5));
    for (uint32_t node = 0; node < world.size(); ++node) {
      EXPECT_TRUE(world.core(node).standing().relayed.empty());
      EXPECT_TRUE(world.core(node).standing().doubted_by.empty());
    }
  });
}

TEST(BrokenLink, IsNoLongerReportedOnceTcpWorks) {
  ForEachSeed(8, 3, [](World& world) {
    CutOffFirst(world, 3, 1);
    world.RunFor(Duration::Minutes(2));
    const auto is_clear = [&] { return world.core(0).standing().relayed.empty(); };
    EXPECT_FALSE(is_clear());
    world.network().MendAll();
    for (uint32_t node = 4; node < world.size(); ++node) {
      world.network().Set(0, node, {.drops_datagrams = true});
    }
    EXPECT_TRUE(world.RunUntil(is_clear, Duration::Seconds(90)));
    EXPECT_FALSE(world.RunUntil([&] { return !is_clear(); }, Duration::Minutes(1)));
  });
}

TEST(BrokenLink, LostDatagramsAreNotReportedAsOne) {
  ForEachSeed(8, 3, [](World& world) {
    world.network().SetAll({.loss_percent = 30});
    EXPECT_FALSE(world.RunUntil([&] { return !world.core(0).standing().relayed.empty(); },
                                Duration::Minutes(5)));
  });
}

TEST(PacketLoss, CausesFewAccusationsAndHandshakes) {
  ForEachSeed(16, 3, [](World& world) {
    world.network().SetAll({.loss_percent = 30});
    world.RunFor(Duration::Minutes(2));
    uint64_t refutations = 0;
    for (uint32_t node = 0; node < world.size(); ++node) {
      refutations += world.core(node).counters().refutations;
    }
    EXPECT_LE(refutations, 10U);
    EXPECT_LE(world.counters().stream_pings_accepted, 15 * world.size());
  });
}

void ExpectOutagesAreTolerated(World& world) {
  const Duration tolerance = world.options().protocol.outage_tolerance;
  const auto outage = [&](const char* what, const std::function<void()>& end) {
    world.RunFor(tolerance);
    world.network().MendAll();
    end();
    world.RunFor(Duration::Minutes(2));
    EXPECT_EQ(world.counters().false_deaths + world.counters().true_deaths, 0U) << what;
  };
  CutOffFirst(world, 1);
  world.Pause(0);
  outage("frozen host", [&] { world.Resume(0); });
  world.Crash(0);
  outage("restart", [&] { world.Restart(0); });
  for (const uint32_t count : {1U, 2U, world.size() / 2}) {
    CutOffFirst(world, count);
    outage("partition", [] {});
  }
  CutOffFirst(world, 1);
  world.Crash(0);
  EXPECT_TRUE(world.RunUntil([&] { return world.Agreed(); }, tolerance + Duration::Seconds(5)));
}

TEST(OutageTolerance, OnlyALongerOutageIsADeath) {
  for (const int seconds : {4, 30}) {
    SCOPED_TRACE(seconds);
    ProtocolOptions protocol;
    protocol.outage_tolerance = Duration::Seconds(seconds);
    for (const uint32_t nodes : {3U, 5U, 24U}) {
      ForEachSeed(nodes, nodes < 10 ? 3 : 1, ExpectOutagesAreTolerated, protocol);
    }
  }
}

TEST(Isolation, TwoShortOnesDoNotAddUpToATimeout) {
  ForEachSeed(8, 3, [](World& world) {
    world.Watch([](uint32_t node, const Event& event) {
      EXPECT_FALSE(node == 0 && event.kind == EventKind::kDied) << event.member;
    });
    CutOffFirst(world, 1);
    world.RunFor(kTenSeconds * 2);
    world.network().Mend(1, 0);
    world.SendRaw(1, 0, {{Ping{1}}, {}});
    world.RunFor(Duration::Millis(10));
    CutOffFirst(world, 1);
    world.RunFor(kTenSeconds * 2);
  });
}

TEST(SmallSide, RecoversQuicklyAfterAScan) {
  ForEachSeed(100, 1, [](World& world) {
    CutOffFirst(world, 2);
    world.RunFor(kTenSeconds);
    for (uint32_t node = 2; node < world.size(); ++node) {
      ASSERT_EQ(world.StateAt(0, world.name(node)), MemberState::kDead);
    }
    world.ForbidFalseDeaths(true);
    world.network().MendAll();
    EXPECT_TRUE(world.RunUntil([&] { return world.Agreed(); }, kTenSeconds));
  });
}

TEST(SmallSide, AScanSparesAMemberThatOnlyARelayReaches) {
  ForEachSeed(80, 2, [](World& world) {
    world.Watch([](uint32_t node, const Event& event) {
      EXPECT_FALSE(node == 0 && event.kind == EventKind::kDied && event.member == "n1");
      EXPECT_FALSE(node == 1 && event.kind == EventKind::kDied && event.member == "n0");
    });
    CutOffFirst(world, 3);
    world.network().CutBoth(0, 1);
    world.RunFor(kTenSeconds);
  });
}

TEST(SmallSide, AScanRespectsLongerSuspicions) {
  const auto test = [](World& world) {
    world.ForbidFalseDeaths(true);
    CutOffFirst(world, 2);
    world.RunFor(kTenSeconds * 2);
  };
  ForEachSeed(8, 3, test, {.suspicion_alpha = 40});
}

TEST(SmallSide, AnyRemainingPathCancelsAScan) {
  const std::vector<std::function<void(World&)>> faults = {
      [](World& world) { CutOffFirst(world, 2, 1); },
      [](World& world) { SetLinksOfFirst(world, 2, {.drops_datagrams = true}); },
      [](World& world) { SetLinksOfFirst(world, 2, {.loss_percent = 80}); }};
  for (const auto& fault : faults) {
    ForEachSeed(32, 3, [&](World& world) {
      world.Watch(
          [](uint32_t, const Event& event) { EXPECT_NE(event.detail, "cut off by a partition"); });
      fault(world);
      world.RunFor(Duration::Minutes(1));
    });
  }
}

}  // namespace
}  // namespace sotto::sim
