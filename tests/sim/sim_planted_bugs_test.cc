// Chaos with default options finds nine typical bugs, and passes the same classes without them.
// Each bug has a known seed. SIM_SEEDS=200 also runs the correct classes with seeds 1 to 200, and
// prints the first five of these that find each bug. With any SIM_SEEDS, the last test prints each
// shrunk report and its CPU time.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "sotto/testing.h"
#include "tests/support/seeds.h"

namespace sotto::testing {
namespace {

using namespace std::chrono_literals;

enum class Bug : uint8_t {
  kNone,
  kTrustsLeader,
  kTrustsOnLost,
  kOmitsDeadMembers,
  kRestartsAtZero,
  kAssumesOrderBetweenSenders,
  kIgnoresGaps,
  kRetryAppliesTwice,
  kIgnoresLeft,
  kIgnoresFirstSnapshot,
};

void Require(bool condition, const char* violation) {
  if (!condition) throw std::logic_error(violation);
}

// Each class has a `Store`, which all nodes can reach and which survives every fault.
// Step() gets the time and a random number below 20. IsDone() must hold after the repair.

// A job that must run on one node at a time.
class Job {
 public:
  struct Store {
    std::chrono::nanoseconds last_run{-1};
    bool can_run_again = false;
  };

  Job(Cluster& cluster, Store& store, Bug bug) : cluster_(cluster), store_(store), bug_(bug) {
    const LeaseOptions options{.on_acquired = [this](uint64_t) { was_acquired_ = true; },
                               .on_lost = [this] { was_acquired_ = false; }};
    lease_ = cluster.leases().Request("job", options).value();
  }

  void Step(std::chrono::nanoseconds now, uint64_t /*random*/) {
    if (MayRun()) Require(std::exchange(store_.last_run, now) != now, "two nodes ran the job");
  }
  bool IsDone() { return store_.can_run_again |= MayRun(); }

 private:
  bool MayRun() const {
    if (bug_ == Bug::kTrustsLeader) return cluster_.View()->leader == cluster_.name();
    return bug_ == Bug::kTrustsOnLost ? was_acquired_ : lease_->Token().has_value();
  }

  Cluster& cluster_;
  Store& store_;
  const Bug bug_;
  bool was_acquired_ = false;
  std::unique_ptr<Lease> lease_;
};

// A grow-only counter. Each member keeps its share in its state.
class Counter {
 public:
  using Store = int;  // the true total, which only the check reads

  Counter(Cluster& cluster, Store& total, Bug bug) : cluster_(cluster), total_(total), bug_(bug) {
    Read();
    if (bug != Bug::kRestartsAtZero) own_ = shares_[cluster.name()];
  }

  void Step(std::chrono::nanoseconds /*now*/, uint64_t random) {
    if (random < 2) {
      Require(cluster_.UpdateState({.set = {{"n", std::to_string(++own_)}}}).ok(), "no update");
      ++total_;
    }
    const int value = Read();
    Require(std::exchange(last_read_, value) <= value, "the counter decreased");
  }
  bool IsDone() { return Read() == total_; }

 private:
  int Read() {
    const ClusterStateRef state = cluster_.State();
    for (const StateDocument* document : state->Documents()) {
      int& share = shares_[document->member];
      const auto entry = document->entries->find("n");
      if (entry != document->entries->end()) share = std::max(share, std::stoi(entry->second));
      if (bug_ == Bug::kOmitsDeadMembers && document->member_state == MemberState::kDead) share = 0;
    }
    int sum = 0;
    for (const auto& [member, share] : shares_) sum += share;
    return sum;
  }

  Cluster& cluster_;
  Store& total_;
  const Bug bug_;
  std::map<std::string, int> shares_;
  int own_ = 0;
  int last_read_ = 0;
};

// A copy of a version number. Any node can raise it, and then broadcasts the new one.
class Replica {
 public:
  using Store = int;

  Replica(Cluster& cluster, Store& latest, Bug bug) : cluster_(cluster), latest_(latest) {
    const auto on_item = [this, bug](const TopicItem& item) {
      if (item.kind == TopicItem::kMessage) {
        const int version = std::stoi(std::string(item.payload));
        if (version > received_ || bug == Bug::kAssumesOrderBetweenSenders) received_ = version;
      } else if (item.kind == TopicItem::kReady || bug != Bug::kIgnoresGaps) {
        loaded_ = latest_;
      }
    };
    subscription_ = cluster.topics().Subscribe("version", on_item).value();
  }

  void Step(std::chrono::nanoseconds /*now*/, uint64_t random) {
    Require(std::exchange(last_read_, Read()) <= Read(), "the version decreased");
    if (random >= 2) return;
    Require(cluster_.topics().Publish("version", std::to_string(++latest_), {}).ok(), "not sent");
  }
  bool IsDone() const { return Read() == latest_; }

 private:
  int Read() const { return std::max(loaded_, received_); }

  Cluster& cluster_;
  Store& latest_;
  int loaded_ = 0;
  int received_ = 0;
  int last_read_ = 0;
  std::unique_ptr<TopicSubscription> subscription_;
};

// Sends one transfer at a time, and retries it until the receiver confirms it.
class Account {
 public:
  struct Transfer {
    std::string id;  // empty once it is confirmed
    std::string to;
  };
  struct Store {
    std::map<std::string, Transfer> outboxes;
    std::set<std::string> applied;
    int debits = 0;
    int credits = 0;
  };

  Account(Cluster& cluster, Store& store, Bug bug)
      : cluster_(cluster), store_(store), outbox_(store.outboxes[cluster.name()]) {
    messages_ = cluster.WatchMessages([&store, bug](const ReceivedMessage& message) {
      const bool is_new = store.applied.insert(message.payload).second;
      if (is_new || bug == Bug::kRetryAppliesTwice) ++store.credits;
    });
  }

  void Step(std::chrono::nanoseconds /*now*/, uint64_t random) {
    const std::string to = "n" + std::to_string(random);
    if (random < 5 && outbox_.id.empty() && to != cluster_.name()) {
      outbox_ = {std::to_string(++store_.debits), to};
    }
    Send();
  }
  bool IsDone() {
    Send();
    Require(store_.credits <= store_.debits, "a transfer was applied twice");
    return std::ssize(store_.applied) == store_.debits && outbox_.id.empty();
  }

 private:
  void Send() {
    if (outbox_.id.empty() || *is_sending_) return;
    const auto done = [is_sending = is_sending_, &outbox = outbox_](const absl::Status& status) {
      *is_sending = false;
      if (status.ok()) outbox = {};
    };
    *is_sending_ = cluster_.SendAsync(outbox_.to, outbox_.id, 2s, done).ok();
  }

  Cluster& cluster_;
  Store& store_;
  Transfer& outbox_;
  std::shared_ptr<bool> is_sending_ = std::make_shared<bool>();  // `done` can outlive the account
  std::unique_ptr<Cluster::Subscription> messages_;
};

// A list of the other live members, kept up to date by events.
class PeerList {
 public:
  struct Store {};

  PeerList(Cluster& cluster, Store& /*store*/, Bug bug) : cluster_(cluster) {
    watch_ = cluster.Watch([this, bug](const WatchItem& item) {
      const auto* snapshot = std::get_if<WatchSnapshot>(&item.body);
      if (snapshot && bug != Bug::kIgnoresFirstSnapshot) peers_ = LivePeers(*snapshot->view);
      const auto* event = std::get_if<Event>(&item.body);
      if (!event) return;
      const EventKind kind = event->kind;
      if (kind == EventKind::kJoined || kind == EventKind::kReturned) peers_.insert(event->member);
      if (kind == EventKind::kDied) peers_.erase(event->member);
      if (kind == EventKind::kLeft && bug != Bug::kIgnoresLeft) peers_.erase(event->member);
    });
  }

  // Events can be late, so one wrong step is no violation.
  void Step(std::chrono::nanoseconds /*now*/, uint64_t /*random*/) {
    wrong_steps_ = IsDone() ? 0 : wrong_steps_ + 1;
    Require(wrong_steps_ < 4, "the list stays wrong");
  }
  bool IsDone() const { return peers_ == LivePeers(*cluster_.View()); }

 private:
  static std::set<std::string> LivePeers(const NodeView& view) {
    std::set<std::string> names;
    for (const MemberInfo& peer : view.members) {
      const bool is_live = peer.state == MemberState::kAlive || peer.state == MemberState::kSuspect;
      if (is_live && !peer.is_self) names.insert(peer.name);
    }
    return names;
  }

  Cluster& cluster_;
  std::set<std::string> peers_;
  int wrong_steps_ = 0;
  std::unique_ptr<Cluster::Subscription> watch_;
};

// Returns the report of a failed run, or an empty string. Only this code handles faults.
template <typename App>
std::string FindFailure(Bug bug, uint64_t seed) {
  typename App::Store store{};
  SimCluster sim(5, seed);
  Chaos<App> chaos(sim, [&](Cluster& node) { return std::make_unique<App>(node, store, bug); });
  const auto step = [&](App& app, uint32_t) { app.Step(sim.Now(), chaos.Random(20)); };
  return chaos.Run(step) && chaos.RunUntilAll(&App::IsDone) ? "" : sim.Report();
}

struct PlantedBug {
  const char* name;
  std::string (*find_failure)(Bug, uint64_t seed);
  Bug bug;
  uint64_t seed;
  const char* symptom;
};

constexpr PlantedBug kPlantedBugs[] = {
    {"Job", FindFailure<Job>, Bug::kTrustsLeader, 1, "two nodes ran the job"},
    {"Job", FindFailure<Job>, Bug::kTrustsOnLost, 14, "two nodes ran the job"},
    {"Counter", FindFailure<Counter>, Bug::kOmitsDeadMembers, 1, "the counter decreased"},
    {"Counter", FindFailure<Counter>, Bug::kRestartsAtZero, 1, "RunUntilAll timed out"},
    {"Replica", FindFailure<Replica>, Bug::kAssumesOrderBetweenSenders, 7, "the version decreased"},
    {"Replica", FindFailure<Replica>, Bug::kIgnoresGaps, 7, "RunUntilAll timed out"},
    {"Account", FindFailure<Account>, Bug::kRetryAppliesTwice, 1, "a transfer was applied twice"},
    {"PeerList", FindFailure<PeerList>, Bug::kIgnoresLeft, 1, "the list stays wrong"},
    {"PeerList", FindFailure<PeerList>, Bug::kIgnoresFirstSnapshot, 1, "the list stays wrong"},
};

TEST(PlantedBugsTest, TheCorrectClassesPass) {
  const SeedRange extra = SeedsFromEnvironment(0);
  std::set<std::pair<std::string, uint64_t>> tried;
  for (const PlantedBug& planted : kPlantedBugs) {
    const auto expect_pass = [&](uint64_t seed) {
      if (!tried.emplace(planted.name, seed).second) return;
      const std::string report = planted.find_failure(Bug::kNone, seed);
      EXPECT_TRUE(report.empty()) << planted.name << "\n" << report;
    };
    expect_pass(planted.seed);
    std::vector<uint64_t> seeds;
    for (uint64_t seed = extra.first; seed < extra.end(); ++seed) {
      expect_pass(seed);
      if (seeds.size() == 5) continue;
      const std::string report = planted.find_failure(planted.bug, seed);
      if (report.find(planted.symptom) != std::string::npos) seeds.push_back(seed);
    }
    if (extra.count == 0) continue;
    std::cerr << planted.symptom << ": seeds " << ::testing::PrintToString(seeds) << "\n";
  }
}

TEST(PlantedBugsTest, EachBugIsFoundAndTheMedianReportIsShort) {
  std::vector<int64_t> faults;
  std::vector<int64_t> lines;
  for (const PlantedBug& planted : kPlantedBugs) {
    ASSERT_EQ(setenv("SOTTO_SIM_SEED", std::to_string(planted.seed).c_str(), 1), 0);
    const std::clock_t start = std::clock();
    const std::string report =
        FindFailingSeed(1, [&](uint64_t seed) { planted.find_failure(planted.bug, seed); });
    const double seconds = static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC;
    ASSERT_EQ(unsetenv("SOTTO_SIM_SEED"), 0);
    ASSERT_NE(report.find(planted.symptom), std::string::npos) << planted.symptom << report;
    faults.push_back(std::stoi(report.substr(report.find("with ") + 5)));
    lines.push_back(std::ranges::count(report, '\n'));
    if (SeedsFromEnvironment(0).count == 0) continue;
    std::cerr << report << lines.back() << " lines, " << seconds << " CPU seconds\n\n";
  }
  std::ranges::sort(faults);
  std::ranges::sort(lines);
  EXPECT_LE(faults[faults.size() / 2], 2);
  EXPECT_LE(lines[lines.size() / 2], 20);
}

}  // namespace
}  // namespace sotto::testing
