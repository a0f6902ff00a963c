// Random runs of topics and messages with partitions, restarts, pauses, slow readers and publishers
// that end for good. In two runs of three, each link has its own changing delay.
// SIM_SEEDS is the number of runs, and SIM_SEED the first seed.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/protocol/rng.h"
#include "sotto/coded_error.h"
#include "sotto/sim_cluster.h"
#include "tests/support/seeds.h"

namespace sotto {
namespace {

using namespace std::chrono_literals;

struct ChaosPattern {
  bool Matches(std::string_view topic) const {
    return is_prefix ? topic.starts_with(name) : topic == name;
  }

  const char* name;
  bool is_prefix;
};

constexpr std::array<const char*, 4> kChaosTopics = {"a/1", "a/12", "a/2", "b"};
constexpr std::array<ChaosPattern, 5> kChaosPatterns = {
    {{"a/1", false}, {"a/2", false}, {"b", false}, {"a/", true}, {"a/1", true}}};
constexpr bus::Limits kSmallLimits{.queue_bytes = 4'096, .batch_bytes = 64, .write_bytes = 1'024};
constexpr size_t kChaosNodesMax = 4;
constexpr std::chrono::milliseconds kChaosRoundTripMax = 600ms;

using Coverage = std::map<std::string, uint64_t>;

// What one subscription has got from one sender. Messages are numbered per sender and pattern,
// across the sender's restarts.
struct Received {
  size_t first = 0;      // the first message that was published after Subscribe()
  size_t last = 0;       // the last message that it got, plus one
  bool has_gap = false;  // since the last message
  size_t covered = 0;    // how many messages had been published at the last gap
};

struct Reader {
  uint32_t node = 0;
  size_t pattern = 0;
  bool is_slow = false;
  int ready_notices = 0;
  size_t messages = 0;
  std::unique_ptr<TopicSubscription> subscription;
  std::array<Received, kChaosNodesMax> from{};
  // The sender's last process did not look alive here when it ended, so no gap can follow.
  std::array<bool, kChaosNodesMax> was_unseen{};
};

using PatternCounts = std::array<size_t, kChaosPatterns.size()>;

struct PublishedMessage {
  uint32_t sender = 0;
  std::string_view topic;
  PatternCounts numbers{};
};

struct SentMessage {
  int deliveries = 0;
  std::optional<absl::Status> result;
  bool may_be_pending = false;  // its sender has crashed
  uint32_t sender = 0;
};

class ChaosRun {
 public:
  ChaosRun(uint64_t seed, Coverage& coverage)
      : rng_(seed),
        // A calm run only breaks streams and publishes within the limits, so it allows no gap.
        is_calm_(seed % 5 == 0),
        has_delay_(seed % 3 != 0),
        cluster_({.nodes = 3 + static_cast<uint32_t>(seed % 2), .seed = seed, .bus = kSmallLimits}),
        coverage_(coverage) {}

  // Returns the first violation, or nothing.
  std::string Run() {
    for (uint32_t node = 0; node < cluster_.size(); ++node) {
      cluster_.OnMessage(node, [this, node](const ReceivedMessage& m) { OnMessage(node, m); });
    }
    for (uint32_t a = 0; has_delay_ && a < cluster_.size(); ++a) {
      for (uint32_t b = 0; b < a; ++b) DrawRoundTrip(a, b);
    }
    cluster_.StartAll();
    Check(cluster_.RunUntil([this] { return cluster_.Agreed(); }, 30s), "no cluster formed");
    for (int i = 0; i < 4; ++i) Subscribe();
    cluster_.RunFor(100ms + Trips(6));
    for (int step = 0; step < 150; ++step) {
      Act();
      if (has_delay_ && rng_.Chance(1, 15)) {
        const uint32_t node = AnyNode();
        if (node > 0) DrawRoundTrip(node, static_cast<uint32_t>(rng_.Below(node)));
      }
      const bool is_long = rng_.Chance(1, 25);
      cluster_.RunFor(std::chrono::microseconds(rng_.Below(is_long ? 7'000'000 : 3'000)));
      if (has_delay_ && rng_.Chance(1, 5)) cluster_.RunFor(1ms * rng_.Below(600));
    }
    Settle();
    if (!is_calm_) RunJob();
    return violation_.empty() ? violation_ : violation_ + "\n" + cluster_.Report();
  }

 private:
  void Check(bool holds, const std::string& what) {
    if (!holds && violation_.empty()) violation_ = what;
  }
  uint32_t AnyNode() { return static_cast<uint32_t>(rng_.Below(cluster_.size())); }
  bool IsActive(uint32_t node) const { return cluster_.running(node) && !paused_.contains(node); }

  std::chrono::milliseconds Trips(int count) const {
    return has_delay_ ? kChaosRoundTripMax * count : 0ms;
  }

  void DrawRoundTrip(uint32_t a, uint32_t b) {
    std::chrono::milliseconds drawn(rng_.Chance(1, 4) ? 0
                                                      : rng_.Below(kChaosRoundTripMax.count() + 1));
    // Until it is measured, a sudden rise looks like a freeze, which a calm run must not have.
    const auto first = first_round_trips_.try_emplace({a, b}, drawn).first->second;
    if (is_calm_) drawn = std::clamp(drawn, first * 4 / 5, first * 6 / 5);
    cluster_.SetRoundTrip(a, b, drawn);
  }

  void BreakStreams() {
    // A far link that is reset faster than it can reconnect is not calm.
    if (is_calm_ && cluster_.Now() < next_break_) return;
    next_break_ = cluster_.Now() + Trips(7);
    cluster_.BreakStreams(AnyNode());
  }

  void Act() {
    const uint64_t dice = rng_.Below(100);
    if (dice < 50) {
      Publish(AnyNode());
    } else if (dice < 65) {
      Send();
    } else if (dice < 75) {
      BreakStreams();
    } else if (is_calm_) {
      return;
    } else if (dice < 80) {
      Subscribe();
    } else if (dice < 83 && !readers_.empty()) {
      readers_.erase(readers_.begin() + static_cast<long>(rng_.Below(readers_.size())));
    } else if (dice < 89) {
      for (const auto& reader : readers_) Drain(*reader);
    } else {
      Disturb(AnyNode());
    }
  }

  void Disturb(uint32_t node) {
    const uint32_t other = (node + 1) % cluster_.size();
    switch (rng_.Below(8)) {
      case 0: {
        std::vector<uint32_t> rest;
        for (uint32_t i = 1; i < cluster_.size(); ++i) rest.push_back((node + i) % cluster_.size());
        return cluster_.Partition({{node}, rest});
      }
      case 1:
        return cluster_.CutOneWay(node, other);
      case 2:
        EndProcess(node);
        return cluster_.Restart(node);
      case 3:
        EndProcess(node);
        if (cluster_.running(node)) cluster_.Crash(node);
        return;
      case 4:
        if (IsActive(node)) cluster_.Pause(node), paused_.insert(node);
        return;
      default:
        return Repair();
    }
  }

  bool SeesAlive(uint32_t observer, uint32_t node) const {
    const auto view = cluster_.View(observer);
    const BootId boot_id = cluster_.View(node)->boot_id;
    return std::ranges::any_of(view->members, [&](const MemberInfo& member) {
      return member.claims->boot_id == boot_id && IsLiving(member.state);
    });
  }

  void EndProcess(uint32_t node) {
    for (const auto& reader : readers_) {
      if (cluster_.running(node)) reader->was_unseen[node] = !SeesAlive(reader->node, node);
    }
    paused_.erase(node);
    std::erase_if(readers_, [node](const auto& reader) { return reader->node == node; });
    for (SentMessage& message : sent_) message.may_be_pending |= message.sender == node;
  }

  void Repair() {
    cluster_.Heal();
    for (const uint32_t node : std::exchange(paused_, {})) cluster_.Resume(node);
    for (uint32_t node = 0; node < cluster_.size(); ++node) {
      if (!cluster_.running(node) && node != ended_) cluster_.Restart(node);
    }
  }

  void Subscribe() {
    auto reader = std::make_unique<Reader>(Reader{AnyNode(), rng_.Below(kChaosPatterns.size())});
    if (!IsActive(reader->node)) return;
    reader->is_slow = !is_calm_ && rng_.Chance(1, 3);
    for (uint32_t node = 0; node < cluster_.size(); ++node) {
      reader->from[node].first = published_[node][reader->pattern];
    }
    Topics::Callback callback = [this, &to = *reader](const TopicItem& item) { OnItem(to, item); };
    const ChaosPattern& pattern = kChaosPatterns[reader->pattern];
    SubscribeOptions options{.prefix = pattern.is_prefix};
    if (reader->is_slow) callback = nullptr, options.queue_bytes_max = 4'096;
    reader->subscription =
        cluster_.topics(reader->node).Subscribe(pattern.name, callback, options).value();
    readers_.push_back(std::move(reader));
  }

  void Publish(uint32_t node) {
    if (!IsActive(node)) return;
    for (uint64_t left = rng_.Chance(1, 4) ? 150 : 1 + rng_.Below(3); left > 0; --left) {
      const char* topic = kChaosTopics[rng_.Chance(1, 3) ? rng_.Below(kChaosTopics.size()) : 0];
      const std::string payload = std::to_string(history_.size());
      history_.push_back({node, topic, published_[node]});
      const absl::Status status = cluster_.topics(node).Publish(topic, payload, 0ms);
      if (!status.ok()) {
        history_.pop_back();
        ++coverage_["back-pressure"];
        return Check(ErrorCode(status) == "MESSAGES_EXHAUSTED", Describe(status));
      }
      for (size_t i = 0; i < kChaosPatterns.size(); ++i) {
        if (kChaosPatterns[i].Matches(topic)) ++published_[node][i];
      }
    }
    Check(
        cluster_.topics(node).Stats().queued_bytes <= 2 * kSmallLimits.queue_bytes * kChaosNodesMax,
        "the queues exceed their bound");
  }

  void OnItem(Reader& reader, const TopicItem& item) {
    if (item.kind == TopicItem::kReady) return static_cast<void>(++reader.ready_notices);
    for (uint32_t node = 0; node < cluster_.size(); ++node) {
      if (!item.from.empty() && item.from != cluster_.Name(node)) continue;
      Received& received = reader.from[node];
      if (item.kind == TopicItem::kGap) {
        ++coverage_[std::string(ToString(item.reason))];
        Check(!is_calm_,
              absl::StrCat("a gap in a calm run: ", std::string(ToString(item.reason)), " from n",
                           node, " to n", reader.node, " at ", cluster_.Now() / 1ms, " ms"));
        received.has_gap = true;
        received.covered = published_[node][reader.pattern];
        continue;
      }
      const ChaosPattern& pattern = kChaosPatterns[reader.pattern];
      ++coverage_[pattern.is_prefix ? "received by prefix" : "published and received"];
      ++reader.messages;
      const PublishedMessage& message = history_.at(std::stoul(std::string(item.payload)));
      Check(message.sender == node && message.topic == item.topic && pattern.Matches(item.topic),
            "a wrong sender or topic");
      const size_t number = message.numbers[reader.pattern];
      Check(number >= received.last, "a duplicate or a reordering");
      // Messages from before the subscription may arrive too, but also without a hole.
      const size_t expected = received.last > 0 ? received.last : received.first;
      Check(number <= expected || received.has_gap, "an unreported loss");
      received = {.first = received.first, .last = number + 1};
    }
  }

  void Drain(Reader& reader) {
    while (reader.is_slow) {
      const TopicItems taken = reader.subscription->Take(0ms).value();
      if (taken.items.empty()) return;
      for (const TopicItem& item : taken.items) OnItem(reader, item);
    }
  }

  void Send() {
    const uint32_t node = AnyNode();
    const std::string& to = cluster_.Name((node + 1) % cluster_.size());
    for (uint64_t left = rng_.Chance(1, 8) ? 40 : 1; left > 0 && IsActive(node); --left) {
      const size_t id = sent_.size();
      sent_.push_back({.sender = node});
      const auto done = [this, id](const absl::Status& status) {
        Check(!sent_[id].result, "a message completed twice");
        sent_[id].result = status;
      };
      const absl::Status status =
          cluster_.SendAsync(node, to, std::to_string(id), 8s + Trips(20), done);
      if (!status.ok()) done(status);
    }
  }

  void OnMessage(uint32_t node, const ReceivedMessage& message) {
    const size_t id = std::stoul(message.payload);
    Check(++sent_[id].deliveries == 1, "a message was delivered twice");
    // Only one process's messages have an order.
    if (sent_[id].may_be_pending) return;
    Check(id >= std::exchange(last_message_[node], id), "messages were reordered");
  }

  void Settle() {
    if (!is_calm_ && rng_.Chance(1, 2)) {
      const uint32_t node = ended_.emplace(cluster_.size() - 1);
      Publish(node);
      EndProcess(node);
      if (cluster_.running(node)) cluster_.Crash(node);
    }
    Repair();
    Check(cluster_.RunUntil([this] { return cluster_.Agreed(); }, 5min),
          "the cluster did not heal");
    cluster_.RunFor(15s + Trips(10));
    for (const auto& reader : readers_) {
      Drain(*reader);
      Check(reader->ready_notices == 1, "a subscription was not ready exactly once");
      for (uint32_t node = 0; node < cluster_.size(); ++node) {
        if (node == ended_ && reader->was_unseen[node]) continue;
        const Received& received = reader->from[node];
        Check(std::max({received.first, received.last, received.covered}) ==
                  published_[node][reader->pattern],
              absl::StrCat("n", reader->node, " lost the last messages of n", node, " silently"));
      }
    }
    for (uint32_t node = 0; node < cluster_.size(); ++node) {
      Check(node == ended_ || cluster_.topics(node).Stats().queued_bytes == 0,
            "a queue did not drain");
    }
    for (const SentMessage& message : sent_) CheckResult(message);
  }

  // On a healthy network, a process starts, publishes, flushes or leaves, and ends for good. A gap
  // is not enough here: every message must arrive.
  void RunJob() {
    const uint32_t node = cluster_.size() - 1;
    EndProcess(node);
    std::erase_if(readers_, [](const auto& reader) { return reader->is_slow; });
    for (const auto& reader : readers_) reader->messages = 0;
    const auto before = published_[node];
    cluster_.Restart(node);
    for (uint64_t left = 1 + rng_.Below(3); left > 0; --left) {
      cluster_.RunFor(std::chrono::microseconds(rng_.Below(2) * rng_.Below(8'000)));
      Publish(node);
    }
    const bool leaves = rng_.Chance(1, 2);
    if (leaves) cluster_.Leave(node);
    const auto is_done = [&] {
      return leaves ? cluster_.View(node)->standing.left : cluster_.topics(node).Flush(0ms).ok();
    };
    Check(cluster_.RunUntil(is_done, 5s + Trips(30)), "a job did not finish");
    cluster_.Crash(node);
    cluster_.RunFor(100ms);
    for (const auto& reader : readers_) {
      ++coverage_[leaves ? "a job left" : "a job flushed"];
      Check(reader->messages == published_[node][reader->pattern] - before[reader->pattern],
            "a job's messages were lost");
    }
  }

  void CheckResult(const SentMessage& message) {
    if (!message.result) return Check(message.may_be_pending, "a message never completed");
    const std::string code = message.result->ok() ? "OK" : ErrorCode(*message.result);
    ++coverage_[code];
    Check(!is_calm_ || code == "OK" || code == "MESSAGES_EXHAUSTED", code + " in a calm run");
    if (code == "MESSAGE_UNCONFIRMED" || code == "MESSAGE_TIMEOUT") return;
    Check(message.deliveries == (code == "OK" ? 1 : 0), "a message's result is wrong: " + code);
  }

  Rng rng_;
  const bool is_calm_;
  const bool has_delay_;
  std::map<std::pair<uint32_t, uint32_t>, std::chrono::milliseconds> first_round_trips_;
  std::chrono::nanoseconds next_break_{};
  testing::SimCluster cluster_;
  Coverage& coverage_;
  std::set<uint32_t> paused_;
  std::optional<uint32_t> ended_;  // for good
  std::vector<std::unique_ptr<Reader>> readers_;
  std::array<PatternCounts, kChaosNodesMax> published_{};
  std::vector<PublishedMessage> history_;  // a payload is an index into it
  std::deque<SentMessage> sent_;
  std::array<size_t, kChaosNodesMax> last_message_{};
  std::string violation_;
};

TEST(BusSimulationTest, NothingIsReorderedRepeatedOrLostSilently) {
  const SeedRange seeds = SeedsFromEnvironment(200);
  Coverage coverage;
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    EXPECT_EQ(ChaosRun(seed, coverage).Run(), "") << "SIM_SEED=" << seed;
  }
  if (seeds.count < 100) return;
  for (const char* outcome :
       {"published and received", "received by prefix", "back-pressure", "overflow", "sender_gone",
        "sender_restarted", "late_subscription", "slow_subscriber", "sender_unreachable",
        "a job left", "a job flushed", "OK", "MEMBER_UNREACHABLE", "MESSAGE_UNCONFIRMED"}) {
    EXPECT_GT(coverage[outcome], 0u) << outcome;
  }
}

}  // namespace
}  // namespace sotto
