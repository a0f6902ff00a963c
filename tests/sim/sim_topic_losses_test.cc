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
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/protocol/rng.h"
#include "gossip/testing/sim_cluster.h"
#include "tests/support/seeds.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;

// Records what is published and received. n0 and n1 subscribe, and the other nodes publish.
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

  // Returns the first loss without a gap, or nothing.
  std::string FindSilentLoss() {
    for (Reader& reader : readers_) {
      for (size_t id = std::max(reader.first, reader.covered[""]); id < messages_.size(); ++id) {
        const auto& [sender, topic] = messages_[id];
        if (topic != reader.topic || reader.received.contains(id)) continue;
        if (id < reader.covered[sender]) continue;
        return absl::StrCat("n", reader.node, " lost message ", id, " of ", sender, " on ", topic,
                            "\n", cluster_.Report());
      }
    }
    return cluster_.broken() ? cluster_.Report() : "";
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

// n1 loses all packets, and is usually paused too. Meanwhile n3 starts, publishes and leaves.
std::string RunUnseenPublisher(uint64_t seed) {
  Rng rng(seed);
  const bool is_paused = seed % 4 != 0;
  testing::SimOptions options{.nodes = 4, .seed = seed};
  // With the slower profiles, a running node does not notice the shortest cuts, and gets no gap.
  if (is_paused && seed % 3 != 0) {
    options.protocol = seed % 3 == 1 ? ProtocolOptions::Lan() : ProtocolOptions::Wan();
  }
  if (rng.Chance(1, 2)) options.protocol.outage_tolerance = Duration::Minutes(5);
  testing::SimCluster cluster(options);
  LossLedger ledger(cluster);
  for (const uint32_t node : {0u, 1u, 2u}) cluster.Start(node);
  for (const uint32_t node : {0u, 1u}) ledger.Subscribe(node, "t");
  cluster.RunFor(30s + 1ms * rng.Below(5'000));

  cluster.Partition({{1}, {0, 2, 3}});
  if (is_paused) cluster.Pause(1);
  if (rng.Chance(1, 2)) cluster.RunFor(1ms * rng.Below(60'000));
  cluster.Start(3);
  ledger.Publish(3, "t");
  if (rng.Chance(1, 2)) cluster.topics(3).Finish();
  cluster.Leave(3);
  cluster.RunFor(2'100ms);
  cluster.Crash(3);
  if (rng.Chance(1, 2)) cluster.RunFor(1ms * rng.Below(20'000));
  cluster.Heal();
  if (is_paused) cluster.Resume(1);
  cluster.RunFor(60s);
  return ledger.FindSilentLoss();
}

TEST(TopicLossesTest, AnAbsentSubscriberGetsAGapForAPublisherThatCameAndWent) {
  const SeedRange seeds = SeedsFromEnvironment(48);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(RunUnseenPublisher(seed), "") << "SIM_SEED=" << seed;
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
  // Seed 430 loses its message without the second gap of a pause.
  const SeedRange seeds = SeedsFromEnvironment(20, 420);
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(RunPublisherAtResume(seed), "") << "SIM_SEED=" << seed;
  }
}

}  // namespace
}  // namespace sotto
