// Publishers that end for good during faults. Each message must arrive, or a gap must follow it.
// SIM_SEEDS is the number of runs, and SIM_SEED the first seed.
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/protocol/rng.h"
#include "gossip/testing/network.h"
#include "gossip/testing/sim_cluster_internals.h"
#include "gossip/testing/world.h"
#include "sotto/sim_cluster.h"
#include "tests/support/seeds.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;

// Records what is published and received.
class LossLedger {
 public:
  explicit LossLedger(testing::SimCluster& cluster) : cluster_(cluster) {}

  void Subscribe(uint32_t node, const std::string& topic) {
    Reader& reader = readers_.emplace_back(Reader{node, topic, messages_.size()});
    const auto on_item = [this, &reader](const TopicItem& item) {
      if (item.kind == TopicItem::kGap) reader.covered[std::string(item.from)] = messages_.size();
      if (item.kind != TopicItem::kMessage) return;
      EXPECT_TRUE(reader.received.insert(std::stoul(std::string(item.payload))).second);
    };
    reader.subscription = cluster_.topics(node).Subscribe(topic, on_item).value();
  }

  // A refused message also counts, because it stands for a write that a cache must not miss.
  void Publish(uint32_t node, const std::string& topic) {
    messages_.push_back({cluster_.Name(node), topic});
    cluster_.topics(node).Publish(topic, std::to_string(messages_.size() - 1), 0ms).IgnoreError();
  }

  bool IsComplete() { return FirstLoss().empty(); }

  // Returns the first loss without a gap and the report of the run, or nothing.
  std::string FindSilentLoss() {
    return IsComplete() && !cluster_.broken() ? "" : FirstLoss() + "\n" + cluster_.Report();
  }

  bool HasGapOf(uint32_t sender) {
    return std::ranges::any_of(
        readers_, [&](Reader& reader) { return reader.covered[cluster_.Name(sender)] > 0; });
  }

 private:
  struct Reader {
    uint32_t node = 0;
    std::string topic;
    size_t first = 0;  // the first message after Subscribe()
    std::set<size_t> received{};
    std::map<std::string, size_t> covered{};  // by sender: the number of messages at its last gap
    std::unique_ptr<TopicSubscription> subscription{};
  };
  struct Message {
    std::string sender;
    std::string topic;
  };

  std::string FirstLoss() {
    for (Reader& reader : readers_) {
      for (size_t id = std::max(reader.first, reader.covered[""]); id < messages_.size(); ++id) {
        const auto& [sender, topic] = messages_[id];
        if (topic != reader.topic || reader.received.contains(id)) continue;
        if (id < reader.covered[sender]) continue;
        return absl::StrCat("n", reader.node, " lost message ", id, " of ", sender, " on ", topic);
      }
    }
    return "";
  }

  testing::SimCluster& cluster_;
  std::deque<Reader> readers_;
  std::vector<Message> messages_;
};

// Four publishers call Finish() and leave, each during a random fault.
class LeaveRun {
 public:
  static constexpr uint32_t kNodes = 6;

  explicit LeaveRun(uint64_t seed) : rng_(seed), cluster_(kNodes, seed) {}

  std::string Run(int* leaves_without_gap) {
    cluster_.StartAll();
    for (const uint32_t node : {0u, 1u}) ledger_.Subscribe(node, "t");
    cluster_.RunFor(15s);
    for (uint32_t node = kNodes - 1; node > 1; --node) {
      Leave(node, static_cast<uint32_t>(rng_.Below(2)), static_cast<Fault>(rng_.Below(kFaults)));
    }
    cluster_.RunFor(60s);
    for (uint32_t node = 2; node < kNodes; ++node) *leaves_without_gap += !ledger_.HasGapOf(node);
    return ledger_.FindSilentLoss();
  }

 private:
  enum Fault { kCutOut, kCutIn, kPause, kDelay, kLoss, kPartition, kReset, kCrash, kNone, kFaults };

  void Wait(std::chrono::microseconds limit) { cluster_.RunFor(1us * rng_.Below(limit.count())); }

  void Disturb(uint32_t node, uint32_t reader, Fault fault) {
    if (fault == kCutOut) cluster_.CutOneWay(node, reader);
    if (fault == kCutIn) cluster_.CutOneWay(reader, node);
    if (fault == kPause) cluster_.Pause(reader);
    if (fault == kDelay) cluster_.SetRoundTrip(node, reader, 1ms * rng_.Below(800));
    if (fault == kLoss) cluster_.SetLoss(30);
    if (fault == kPartition) cluster_.Partition({{reader}, {1 - reader, 2, 3, 4, 5}});
  }

  void Leave(uint32_t node, uint32_t reader, Fault fault) {
    Disturb(node, reader, fault);
    for (uint64_t left = rng_.Below(4); left > 0; --left) {
      ledger_.Publish(node, "t");
      Wait(rng_.Chance(1, 3) ? 6'000ms : 5ms);
    }
    if (fault != kPause && rng_.Chance(1, 2)) {
      ledger_.Subscribe(reader, cluster_.Name(node));
      if (rng_.Chance(1, 2)) Wait(4ms);
    }
    ledger_.Publish(node, cluster_.Name(node));
    if (rng_.Chance(1, 2)) ledger_.Publish(node, "t");
    cluster_.topics(node).Finish();
    cluster_.Leave(node);
    Wait(20ms);
    const bool is_announced = cluster_.StateAt(node, cluster_.Name(node)) == MemberState::kLeft;
    // After the announcement, only the stream can carry a revocation.
    const bool has_link = fault == kNone || fault == kDelay || fault == kPause || fault == kReset;
    if ((has_link || !is_announced) && rng_.Chance(1, 5)) ledger_.Publish(node, "t");
    if (fault == kReset) cluster_.BreakStreams(rng_.Chance(1, 2) ? node : reader);
    if (fault == kCrash) cluster_.Crash(node);
    Wait(rng_.Chance(1, 2) ? 500ms : 8'000ms);
    cluster_.Heal();
    cluster_.SetLoss(0);
    if (fault == kPause) cluster_.Resume(reader);
    cluster_.RunFor(4s);
    if (cluster_.running(node)) cluster_.Crash(node);
  }

  Rng rng_;
  testing::SimCluster cluster_;
  LossLedger ledger_{cluster_};
};

TEST(TopicLossesTest, FinishedLeavesDuringFaultsLoseNothingSilently) {
  const SeedRange seeds = SeedsFromEnvironment(40);
  int leaves_without_gap = 0;
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(LeaveRun(seed).Run(&leaves_without_gap), "") << "SIM_SEED=" << seed;
  }
  if (seeds.count < 20) return;
  EXPECT_GT(leaves_without_gap, 0);
}

// Five members run for good, and n2 to n4 subscribe. During each outage, a job starts beside n0,
// publishes and ends.
class OutageRun {
 public:
  explicit OutageRun(uint64_t seed) : rng_(seed), cluster_(Options(seed)) {}

  std::string Run() {
    for (uint32_t node = 0; node < kMembers; ++node) cluster_.Start(node);
    for (const uint32_t node : {2u, 3u, 4u}) ledger_.Subscribe(node, "t");
    for (uint32_t job = kMembers; job < cluster_.size(); ++job) {
      cluster_.RunFor(20s + 1ms * rng_.Below(5'000));
      if (!cluster_.RunUntil([&] { return cluster_.Agreed(); }, 15min)) return cluster_.Report();
      RunOutage(job);
      // The time counts from the repair, or from the job's end if that is later. The end of a
      // crashed job is known only after its verdict.
      const auto is_dead = [&] { return !IsLiving(*cluster_.StateAt(0, cluster_.Name(job))); };
      if (!has_job_left_) cluster_.RunUntil(is_dead, 15min);
      cluster_.RunUntil([&] { return ledger_.IsComplete(); }, is_wan_ ? 2min : 20s);
      if (std::string loss = ledger_.FindSilentLoss(); !loss.empty()) return loss;
    }
    return "";
  }

 private:
  static constexpr uint32_t kMembers = 5;
  enum Outage { kCutOne, kCutTwo, kCutThree, kCutOneWay, kPause, kPauseAndCut, kOutages };

  testing::SimOptions Options(uint64_t seed) {
    testing::SimOptions options{.nodes = kMembers + 2, .seed = seed};
    if (is_wan_ || rng_.Chance(3, 4)) {
      options.protocol = is_wan_ ? ProtocolOptions::Wan() : ProtocolOptions::Lan();
    }
    if (seed % 2 == 0) options.protocol.outage_tolerance = rng_.Chance(1, 2) ? 30s : 360s;
    return options;
  }

  // From 100 ms to 5 minutes. Each order of magnitude is about equally likely.
  std::chrono::milliseconds DrawLength() {
    const uint64_t least = uint64_t{100} << rng_.Below(12);
    return 1ms * std::min<uint64_t>(least + rng_.Below(least), 300'000);
  }

  void Begin(Outage outage, uint32_t job) {
    if (outage == kCutOne || outage == kPauseAndCut) cluster_.Partition({{4}, {0, 1, 2, 3, job}});
    if (outage == kCutTwo) cluster_.Partition({{3, 4}, {0, 1, 2, job}});
    if (outage == kCutThree) cluster_.Partition({{2, 3, 4}, {0, 1, job}});
    if (outage == kPause || outage == kPauseAndCut) cluster_.Pause(4);
    if (outage != kCutOneWay) return;
    for (const uint32_t node : {0u, 1u, 2u, 3u, job}) cluster_.CutOneWay(node, 4);
  }

  void RunOutage(uint32_t job) {
    const std::chrono::milliseconds length = DrawLength();
    bool is_over = false;
    Begin(static_cast<Outage>(rng_.Below(kOutages)), job);
    cluster_.After(length, [&] {
      cluster_.Heal();
      cluster_.Resume(4);
      is_over = true;
    });
    cluster_.RunFor(1ms * rng_.Below(length.count()));
    RunJob(job);
    cluster_.RunUntil([&] { return is_over; }, length);
  }

  void RunJob(uint32_t job) {
    cluster_.Start(job);
    ledger_.Publish(job, "t");
    const auto is_met = [&] { return cluster_.StateAt(0, cluster_.Name(job)).has_value(); };
    EXPECT_TRUE(cluster_.RunUntil(is_met, 1min));
    if (rng_.Chance(1, 3)) {
      cluster_.RunFor(DrawLength() / 20);
      ledger_.Publish(job, "t");
    }
    has_job_left_ = rng_.Chance(3, 4);
    if (has_job_left_) {
      if (rng_.Chance(1, 2)) cluster_.topics(job).Finish();
      cluster_.Leave(job);
      cluster_.RunUntil([&] { return cluster_.View(job)->standing.left; }, 10s);
    }
    cluster_.Crash(job);
  }

  Rng rng_;
  const bool is_wan_ = rng_.Chance(1, 8);
  bool has_job_left_ = false;
  testing::SimCluster cluster_;
  LossLedger ledger_{cluster_};
};

TEST(TopicLossesTest, AnAbsentSubscriberGetsAGapForAPublisherThatCameAndWent) {
  const SeedRange seeds = SeedsFromEnvironment(48);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(OutageRun(seed).Run(), "") << "SIM_SEED=" << seed;
  }
}

enum class BadLinks { kSubscriberLacksUdp, kWitnessLacksUdp, kSubscriberBehindRelay };

// Only n0 meets the job, and only n4 subscribes. The tolerance keeps the cut from causing a gap.
std::string RunJobBehindBadLinks(uint64_t seed, BadLinks links) {
  constexpr uint32_t kJob = 5;
  testing::SimOptions options{.nodes = 6, .seed = seed, .protocol = ProtocolOptions::Lan()};
  options.protocol.outage_tolerance = 30s;
  testing::SimCluster cluster(options);
  LossLedger ledger(cluster);
  for (uint32_t node = 0; node < kJob; ++node) cluster.Start(node);
  cluster.RunFor(20s);
  const auto repair = [&] {
    cluster.Heal();
    for (uint32_t other = 0; other < kJob; ++other) {
      if (links == BadLinks::kSubscriberBehindRelay) {
        if (other < 3) cluster.CutOneWay(other, 4);
        continue;
      }
      const uint32_t node = links == BadLinks::kSubscriberLacksUdp ? 4 : 0;
      sim::Network& network = testing::SimClusterInternals::WorldOf(cluster).network();
      network.Set(node, other, {.drops_datagrams = true});
      network.Set(other, node, {.drops_datagrams = true});
    }
  };
  repair();
  ledger.Subscribe(4, "t");
  cluster.RunFor(2min);
  cluster.Partition({{0, kJob}, {1, 2, 3, 4}});
  cluster.Start(kJob);
  ledger.Publish(kJob, "t");
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.StateAt(0, "n5").has_value(); }, 10s));
  cluster.Leave(kJob);
  cluster.RunUntil([&] { return cluster.View(kJob)->standing.left; }, 10s);
  cluster.Crash(kJob);
  cluster.RunFor(2s);
  repair();
  cluster.RunFor(20s);
  return ledger.FindSilentLoss();
}

TEST(TopicLossesTest, TheGapNeedsNeitherUdpNorADirectLink) {
  const SeedRange seeds = SeedsFromEnvironment(12);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(RunJobBehindBadLinks(seed, static_cast<BadLinks>(seed % 3)), "")
        << "SIM_SEED=" << seed;
  }
}

// The members still take n1 for dead just after its pause, and n3 has never heard of it.
std::string RunPublisherAtResume(uint64_t seed) {
  Rng rng(seed);
  testing::SimCluster cluster(4, seed);
  LossLedger ledger(cluster);
  for (const uint32_t node : {0u, 1u, 2u}) cluster.Start(node);
  ledger.Subscribe(1, "t");
  cluster.RunFor(15s);
  cluster.Partition({{1}, {0, 2, 3}});
  cluster.Pause(1);
  cluster.RunFor(20s);
  cluster.Start(3);
  cluster.RunFor(1ms * rng.Below(10'000));
  cluster.Heal();
  cluster.Resume(1);
  cluster.RunFor(1ms * rng.Below(300));
  ledger.Publish(3, "t");
  cluster.topics(3).Finish();
  cluster.Leave(3);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.View(3)->standing.left; }, 10s));
  cluster.Crash(3);
  cluster.RunFor(60s);
  return ledger.FindSilentLoss();
}

TEST(TopicLossesTest, APublisherThatLeavesRightAfterThePauseLosesNothingSilently) {
  const SeedRange seeds = SeedsFromEnvironment(20, 420);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(RunPublisherAtResume(seed), "") << "SIM_SEED=" << seed;
  }
}

// Subscribes to "t", and records the gaps.
class GapRecorder {
 public:
  GapRecorder(testing::SimCluster& cluster, uint32_t node, bool skips_restarts = false) {
    const auto on_item = [this, skips_restarts](const TopicItem& item) {
      if (item.kind != TopicItem::kGap) return;
      if (skips_restarts && item.reason == GapReason::kSenderRestarted) return;
      absl::StrAppend(&gaps_, std::string(item.from), ":", std::string(ToString(item.reason)), " ");
    };
    subscription_ = cluster.topics(node).Subscribe("t", on_item).value();
  }

  std::string Take() { return std::exchange(gaps_, {}); }

 private:
  std::string gaps_;
  std::unique_ptr<TopicSubscription> subscription_;
};

TEST(TopicLossesTest, PausesUnderFiveSecondsAreNoGap) {
  const SeedRange seeds = SeedsFromEnvironment(8);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    Rng rng(seed);
    testing::SimOptions options{.nodes = 5, .seed = seed, .protocol = ProtocolOptions::Lan()};
    if (seed % 2 == 0) options.protocol.outage_tolerance = 30s;
    testing::SimCluster cluster(options);
    cluster.StartAll();
    cluster.RunFor(20s);
    GapRecorder recorder(cluster, 4);
    bool has_death = false;
    for (uint32_t node = 0; node < cluster.size(); ++node) {
      cluster.OnEvent(node, [&](const WatchItem& item) {
        const auto* event = std::get_if<Event>(&item.body);
        has_death |= event != nullptr && event->kind == EventKind::kDied;
      });
    }
    cluster.RunFor(2s);
    for (int round = 0; round < 20; ++round) {
      const uint32_t paused = rng.Chance(2, 3) ? 4 : static_cast<uint32_t>(rng.Below(4));
      cluster.Pause(paused);
      ASSERT_TRUE(cluster.topics(paused == 0 ? 1 : 0).Publish("t", "x", 0ms).ok());
      cluster.RunFor(1ms * rng.Below(4'950));
      cluster.Resume(paused);
      cluster.RunFor(100ms + 1ms * rng.Below(6'000));
      if (has_death) break;
      ASSERT_EQ(recorder.Take(), "") << "SIM_SEED=" << seed << "\n" << cluster.Report();
    }
    EXPECT_FALSE(has_death && seed % 2 == 0) << "SIM_SEED=" << seed;
  }
}

// The members' verdicts come at different times.
TEST(TopicLossesTest, ACrashIsOneGap) {
  const SeedRange seeds = SeedsFromEnvironment(12);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    testing::SimOptions options{.nodes = 5, .seed = seed};
    if (seed % 2 == 0) options.protocol = ProtocolOptions::Lan();
    testing::SimCluster cluster(options);
    cluster.StartAll();
    cluster.RunFor(20s);
    GapRecorder recorder(cluster, 0);
    cluster.RunFor(2s);
    cluster.Crash(4);
    cluster.RunFor(1min);
    EXPECT_EQ(recorder.Take(), "n4:sender_gone ") << "SIM_SEED=" << seed;
  }
}

// n0 to n2 run for good. Each other node replaces the third one before it.
TEST(TopicLossesTest, CleanDeploysWithNewNamesAreNoGapAtAll) {
  testing::SimCluster cluster({.nodes = 320, .protocol = ProtocolOptions::Lan()});
  std::map<uint32_t, GapRecorder> recorders;
  for (uint32_t node = 0; node < cluster.size(); ++node) {
    cluster.Start(node);
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Agreed(); }, 1min));
    cluster.RunFor(100ms);
    if (node > 0) recorders.try_emplace(node, cluster, node);
    if (node < 6) continue;
    const uint32_t old = node - 3;
    recorders.erase(old);
    cluster.RunFor(50ms);
    ASSERT_TRUE(cluster.topics(old).Publish("t", "x", 0ms).ok());
    cluster.topics(old).Finish();
    cluster.Leave(old);
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.View(old)->standing.left; }, 10s));
    cluster.Crash(old);
    cluster.RunFor(1s);
    for (auto& [reader, recorder] : recorders) {
      ASSERT_EQ(recorder.Take(), "") << "n" << reader << " after the leave of n" << old;
    }
  }
}

// n0 to n2 run for good. The other three restart in turn, so they get and pass on full lists.
TEST(TopicLossesTest, CleanRestartsCauseOnlyTheirOwnGapHoweverManyCameBefore) {
  const uint64_t deploys = std::min<uint64_t>(SeedsFromEnvironment(40).count * 25, 5'000);
  testing::SimCluster cluster({.nodes = 6, .protocol = ProtocolOptions::Lan()});
  cluster.StartAll();
  cluster.RunFor(20s);
  std::map<uint32_t, GapRecorder> recorders;
  for (uint32_t node = 0; node < cluster.size(); ++node) {
    recorders.try_emplace(node, cluster, node, /*skips_restarts=*/true);
  }
  cluster.RunFor(1s);
  for (uint64_t deploy = 0; deploy < deploys; ++deploy) {
    const auto node = static_cast<uint32_t>(3 + deploy % 3);
    recorders.erase(node);
    cluster.RunFor(50ms);
    ASSERT_TRUE(cluster.topics(node).Publish("t", "x", 0ms).ok());
    cluster.topics(node).Finish();
    cluster.Leave(node);
    cluster.RunFor(1s);
    cluster.Restart(node);
    recorders.try_emplace(node, cluster, node, /*skips_restarts=*/true);
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Agreed(); }, 1min));
    cluster.RunFor(100ms);
    recorders.at(node).Take();  // its join is a gap
    for (auto& [reader, recorder] : recorders) {
      ASSERT_EQ(recorder.Take(), "") << "n" << reader << " in deploy " << deploy;
    }
  }
}

TEST(TopicLossesTest, AFirstSubscriptionAfterADeathGetsItsGaps) {
  testing::SimCluster cluster(4, 1);
  LossLedger ledger(cluster);
  cluster.StartAll();
  cluster.RunFor(15s);
  cluster.Crash(3);
  cluster.RunFor(30s);
  ledger.Subscribe(0, "t");
  ledger.Publish(2, "t");
  cluster.Crash(2);
  cluster.RunFor(30s);
  EXPECT_TRUE(ledger.HasGapOf(3));
  EXPECT_EQ(ledger.FindSilentLoss(), "");
}

TEST(TopicLossesTest, AnIdleClusterSendsNothingAboutEndedProcesses) {
  sim::World world({.nodes = 5});
  world.StartAll();
  world.RunFor(1min);
  EXPECT_EQ(0u, world.counters().ended_bytes);
  for (int deploy = 0; deploy < 300; ++deploy) {
    world.Leave(4);
    world.RunFor(500ms);
    world.Restart(4);
    world.RunFor(500ms);
  }
  world.RunFor(1min);
  EXPECT_GT(std::exchange(world.counters().ended_bytes, 0), 0u);
  world.RunFor(10min);
  EXPECT_EQ(0u, world.counters().ended_bytes);
  EXPECT_FALSE(world.failed()) << world.Report();
}

}  // namespace
}  // namespace sotto
