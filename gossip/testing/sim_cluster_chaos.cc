#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <map>
#include <numeric>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "gossip/protocol/rng.h"
#include "gossip/testing/sim_cluster_internals.h"
#include "gossip/testing/sim_cluster_log.h"
#include "gossip/testing/sim_cluster_trial.h"
#include "gossip/testing/world.h"
#include "sotto/testing.h"

namespace sotto::testing::chaos_internal {
namespace {

using namespace std::chrono_literals;
using Time = std::chrono::nanoseconds;

constexpr Time kInFlightTime = 2ms;  // a step's messages or their replies are still on the network
constexpr Time kShortFault = 2s;     // usually too short for failure detection
constexpr Time kLeaveTime = 2s;      // from Leave to the end of the process
constexpr Time kStateWait = 30s;
constexpr uint64_t kLossPercentMax = 40;
constexpr uint64_t kFaultWeightMax = 4;

bool HasSameStateEverywhere(const SimCluster& sim) {
  for (uint32_t owner = 0; owner < sim.size(); ++owner) {
    const auto version_at = [&](uint32_t node) {
      const ClusterStateRef state = sim.State(node);
      const StateDocument* document = state->StateOf(sim.Name(owner));
      return document ? document->version : 0;
    };
    if (!sim.State(owner)->ready()) return false;
    for (uint32_t node = 0; node < sim.size(); ++node) {
      if (version_at(node) != version_at(owner)) return false;
    }
  }
  return true;
}

// No choice of a fault depends on the protocol or on the application. A seed therefore gives the
// same faults before and after a bug fix.
//
// A fault that shrinking has dropped still makes all its random choices, so the other faults stay
// the same. It has no effect on the cluster: see `is_real` and Process::is_available.
class FaultRunner final : public Runner {
 public:
  FaultRunner(SimCluster& sim, Factory create, const ChaosOptions& options)
      : sim_(sim),
        log_(SimClusterInternals::LogOf(sim)),
        create_(std::move(create)),
        options_(options),
        random_(sim.seed() ^ 0x6368616f73),
        test_random_(random_.Fork()),
        extra_random_(sim.seed() ^ 0x6578747261),
        nodes_(sim.size()) {
    AddKind(options.partitions && sim.size() > 1, &FaultRunner::Partition);
    AddKind(options.one_way_cuts && sim.size() > 1, &FaultRunner::CutOneWay);
    AddKind(options.loss, &FaultRunner::LosePackets);
    AddKind(options.pauses, &FaultRunner::Pause);
    AddKind(options.crashes, &FaultRunner::Crash);
    AddKind(options.leaves, &FaultRunner::Leave);
    AddKind(options.restarts, &FaultRunner::Restart);
    AddKind(options.connection_resets, &FaultRunner::ResetConnections);
    if (std::min(options.step_interval, options.fault_interval) <= 0ms ||
        std::min({options.duration, options.fault_duration_max, options.start_delay_max}) < 0ms) {
      Fail("in ChaosOptions, the intervals must be positive, and no time can be negative");
    }
  }

  ~FaultRunner() override {
    if (Trial::Current()) CheckOk();
    std::string report = IsFailureUnseen() ? sim_.Report() : "";  // while the nodes still run
    for (uint32_t node = 0; node < sim_.size(); ++node) {
      if (sim_.running(node)) log_.LabelFaults(std::nullopt, [&] { sim_.Crash(node); });
      nodes_[node].app.reset();
    }
    if (!IsFailureUnseen()) return;
    if (report.empty()) report = sim_.Report();
    std::fprintf(stderr, "Chaos: the test failed, but no Run or RunUntilAll returned that.\n%s",
                 report.c_str());
    std::abort();
  }

  bool Run(const std::function<void(uint32_t)>& step) override {
    if (!std::exchange(is_started_, true)) Try([this] { FormCluster(); });
    Try([&] { RunSteps(step); });
    return Try([this] {
      sim_.Note("repair all faults");
      log_.LabelFaults(std::nullopt, [this] {
        sim_.Heal();
        sim_.SetLoss(0);
      });
      AwaitAgreement();
    });
  }

  bool RunUntilAll(const std::function<bool(uint32_t)>& done, Time limit) override {
    if (!is_started_) Fail("call Run before RunUntilAll");
    const std::string kind = "RunUntilAll " + std::to_string(++waits_);
    return Try([&] {
      std::string unfinished;
      const auto are_all_done = [&] {
        unfinished.clear();
        for (uint32_t node = 0; node < sim_.size(); ++node) {
          if (!app(node) || !done(node)) unfinished += " " + sim_.Name(node);
        }
        return unfinished.empty();
      };
      if (!Await(are_all_done, limit)) FailAs(kind, "RunUntilAll timed out on" + unfinished);
    });
  }

  void Fail(std::string_view reason) override {
    FailAs(WithoutDigits(std::string(reason)), std::string(reason));
  }

  uint64_t Random(uint64_t bound) override {
    if (bound > 0) return test_random_.Below(bound);
    Fail("Random needs a bound above 0");
    return 0;
  }

  void* app(uint32_t node) const override {
    return node < nodes_.size() ? nodes_[node].app.get() : nullptr;
  }

 private:
  using Fault = void (FaultRunner::*)(uint32_t node, bool is_real);
  struct Process {
    std::shared_ptr<void> app;
    bool is_paused = false;
    bool is_available = false;  // it would have an object and run, if no fault had been dropped
  };

  // ---- the run ----------------------------------------------------------------------------------

  void FailAs(const std::string& kind, const std::string& reason) {
    if (std::exchange(has_failed_, true)) return;
    if (Trial* trial = Trial::Current()) return trial->Fail(kind, reason);
    log_.AddFailure(reason);
  }

  bool IsFailureUnseen() const {
    return has_failed_ && !is_failure_returned_ && !Trial::Current() &&
           std::uncaught_exceptions() == 0;
  }

  bool CheckOk() {
    if (sim_.broken()) Fail("sotto violated one of its own invariants");
    if (sim_.callback_exceptions() > 0) Fail(log_.DescribeException());
    if (const Trial* trial = Trial::Current(); trial && trial->failure_kind) has_failed_ = true;
    return !has_failed_;
  }

  // Does nothing after a failure.
  bool Try(const std::function<void()>& work) {
    try {
      if (CheckOk()) work();
    } catch (const sim::EndlessCallbacks& error) {
      Fail(error.what());
    } catch (const std::exception& error) {
      Fail(std::string("a callback threw an exception: ") + error.what());
    } catch (...) {
      Fail("a callback threw an exception");
    }
    is_failure_returned_ = !CheckOk();
    return !is_failure_returned_;
  }

  bool Await(const std::function<bool()>& done, Time limit) {
    const bool is_in_time = sim_.RunUntil([&] { return !CheckOk() || done(); }, limit);
    return CheckOk() && is_in_time;
  }

  void FormCluster() {
    log_.LabelFaults(std::nullopt, [this] { sim_.StartAll(); });
    for (uint32_t node = 0; node < sim_.size(); ++node) CreateAppLater(node, true);
    AwaitAgreement();
    if (!options_.set_voters || !CheckOk()) return;
    VoterChange change{.voters = {sim_.Name(0)}};
    if (sim_.size() >= 3) change.voters = {sim_.Name(0), sim_.Name(1), sim_.Name(2)};
    const auto result = std::make_shared<std::optional<absl::Status>>();
    sim_.leases(0).SetVoters(change, [result](const absl::Status& status) { *result = status; });
    Await([&] { return result->has_value(); }, sim_.HealBound());
    const absl::Status status = result->value_or(absl::DeadlineExceededError("timed out"));
    if (!status.ok()) Fail("ChaosOptions::set_voters: " + std::string(status.message()));
  }

  void RunSteps(const std::function<void(uint32_t)>& step) {
    const Time interval = options_.step_interval;
    end_ = sim_.Now() + options_.duration;
    for (step_time_ = sim_.Now(); step_time_ < end_ && CheckOk(); step_time_ += interval) {
      AdvanceTo(step_time_);
      for (const uint32_t node : ShuffleActiveNodes()) {
        if (CheckOk()) step(node);
      }
      StepSparedNodes(step);
      if (kinds_.empty() || RandomTime(options_.fault_interval) >= interval) continue;
      const Time window = random_.Chance(1, 2) ? kInFlightTime : interval;
      AdvanceTo(step_time_ + RandomTime(std::min({window, interval, end_ - step_time_})));
      const std::vector<uint32_t> active = ShuffleActiveNodes();
      if (CheckOk() && !active.empty()) Inject(kinds_[random_.Below(kinds_.size())], active[0]);
    }
    AdvanceTo(end_);
  }

  // These nodes run only because a fault was dropped. Their steps take other random numbers, so
  // that the remaining steps do what they did in the full run.
  void StepSparedNodes(const std::function<void(uint32_t)>& step) {
    std::swap(test_random_, extra_random_);
    for (uint32_t node = 0; node < sim_.size(); ++node) {
      const Process& process = nodes_[node];
      if (!process.is_available && process.app && !process.is_paused && CheckOk()) step(node);
    }
    std::swap(test_random_, extra_random_);
  }

  void Inject(Fault fault, uint32_t node) {
    Trial* const trial = Trial::Current();
    if (!trial) return (this->*fault)(node, true);
    const std::optional<uint64_t> number = trial->TakeFault();
    log_.LabelFaults("FAULT " + std::to_string(number.value_or(0)) + ": ",
                     [&] { (this->*fault)(node, number.has_value()); });
  }

  void AwaitAgreement() {
    while (!planned_.empty() && CheckOk()) AdvanceTo(planned_.begin()->first);
    if (!Await([this] { return sim_.Agreed(); }, sim_.DetectionBound() + sim_.HealBound())) {
      Fail("the nodes do not agree on the member list");
    }
    // A timeout is no failure, because an application can change its state continuously.
    Await([this] { return HasSameStateEverywhere(sim_); }, kStateWait);
  }

  // Runs the simulator and the planned actions. No callback runs after an action at `time`.
  void AdvanceTo(Time time) {
    while (CheckOk()) {
      const bool is_due = !planned_.empty() && planned_.begin()->first <= time;
      const Time next = is_due ? planned_.begin()->first : time;
      if (next > sim_.Now()) sim_.RunFor(next - sim_.Now());
      if (!is_due) return;
      planned_.extract(planned_.begin()).mapped()();
    }
  }

  // ---- random choices ---------------------------------------------------------------------------

  // Each seed favours other kinds, because some bugs need several faults of one kind.
  void AddKind(bool is_enabled, Fault fault) {
    if (is_enabled) kinds_.insert(kinds_.end(), 1 + random_.Below(kFaultWeightMax), fault);
  }

  Time RandomTime(Time bound) { return bound > 0ns ? Time(random_.Below(bound.count())) : 0ns; }

  Time ChooseRepairTime() {
    Time longest = options_.fault_duration_max;
    if (random_.Chance(1, 4)) longest = std::min(longest, kShortFault);
    return std::min(end_, sim_.Now() + RandomTime(longest));
  }

  std::vector<uint32_t> ShuffleNodesExcept(const std::function<bool(uint32_t)>& is_excluded) {
    std::vector<uint32_t> nodes(sim_.size());
    std::iota(nodes.begin(), nodes.end(), 0);
    std::erase_if(nodes, is_excluded);
    random_.Shuffle(std::span(nodes));
    return nodes;
  }

  std::vector<uint32_t> ShuffleActiveNodes() {
    return ShuffleNodesExcept([this](uint32_t i) { return !nodes_[i].is_available; });
  }

  // One or more nodes other than `node`.
  std::vector<uint32_t> ChoosePeers(uint32_t node) {
    std::vector<uint32_t> peers = ShuffleNodesExcept([node](uint32_t i) { return i == node; });
    peers.resize(1 + random_.Below(peers.size()));
    return peers;
  }

  // ---- network faults ---------------------------------------------------------------------------

  void Partition(uint32_t node, bool is_real) {
    const std::vector<uint32_t> far = ChoosePeers(node);
    std::vector<std::vector<uint32_t>> sides(2);
    for (uint32_t i = 0; i < sim_.size(); ++i) sides[std::ranges::count(far, i)].push_back(i);
    if (is_real) sim_.Partition(sides);
    PlanNetworkRepair(heal_time_, is_real, [this] { sim_.Heal(); });
  }

  void CutOneWay(uint32_t node, bool is_real) {
    const bool is_outbound = random_.Chance(1, 2);
    for (const uint32_t peer : ChoosePeers(node)) {
      if (is_real) sim_.CutOneWay(is_outbound ? node : peer, is_outbound ? peer : node);
    }
    PlanNetworkRepair(heal_time_, is_real, [this] { sim_.Heal(); });
  }

  void LosePackets(uint32_t /*node*/, bool is_real) {
    const int percent = static_cast<int>(1 + random_.Below(kLossPercentMax));
    if (is_real) sim_.SetLoss(percent);
    PlanNetworkRepair(loss_end_time_, is_real, [this] { sim_.SetLoss(0); });
  }

  void ResetConnections(uint32_t node, bool is_real) {
    if (is_real) sim_.BreakStreams(node);
  }

  // Replaces the repair that was planned for `time`. Run() itself repairs the network at the end.
  void PlanNetworkRepair(Time& time, bool is_real, const std::function<void()>& repair) {
    const Time chosen = ChooseRepairTime();
    if (!is_real) return;
    time = chosen;
    if (time == end_) return;
    planned_.emplace(time, [&time, chosen, repair] {
      if (time == chosen) repair();
    });
  }

  // ---- process faults ---------------------------------------------------------------------------

  // A pause ends at a step. The application then works before its delayed callbacks run, as a real
  // thread can.
  void Pause(uint32_t node, bool is_real) {
    if (is_real) sim_.Pause(node);
    nodes_[node].is_paused = is_real;
    nodes_[node].is_available = false;
    const int64_t steps = (ChooseRepairTime() - step_time_) / options_.step_interval + 1;
    planned_.emplace(std::min(end_, step_time_ + steps * options_.step_interval), [this, node] {
      if (std::exchange(nodes_[node].is_paused, false)) sim_.Resume(node);
      nodes_[node].is_available = true;
    });
  }

  void Crash(uint32_t node, bool is_real) {
    if (is_real) sim_.Crash(node);
    DestroyApp(node, is_real);
    planned_.emplace(ChooseRepairTime(), [this, node, is_real] { Restart(node, is_real); });
  }

  void Leave(uint32_t node, bool is_real) {
    DestroyApp(node, is_real);
    if (is_real) sim_.Leave(node);
    planned_.emplace(sim_.Now() + kLeaveTime, [this, node, is_real] { Crash(node, is_real); });
  }

  void Restart(uint32_t node, bool is_real) {
    if (is_real) sim_.Restart(node);
    DestroyApp(node, is_real);
    CreateAppLater(node, is_real);
  }

  void DestroyApp(uint32_t node, bool is_real) {
    nodes_[node].is_available = false;
    if (is_real) nodes_[node].app.reset();
  }

  // A join takes only milliseconds, so some objects get no delay in order to come before it.
  void CreateAppLater(uint32_t node, bool is_real) {
    const Time delay = random_.Chance(1, 4) ? 0ns : RandomTime(options_.start_delay_max);
    planned_.emplace(sim_.Now() + delay, [this, node, is_real] {
      if (is_real) CreateApp(node);
      nodes_[node].is_available = app(node) != nullptr;
    });
  }

  void CreateApp(uint32_t node) {
    log_.AddEvent("object created on", sim_.Name(node));
    const absl::StatusOr<std::shared_ptr<void>> created = create_(sim_.cluster(node));
    nodes_[node].app = created.value_or(nullptr);
    if (app(node)) return;
    Fail("the factory failed on " + sim_.Name(node) + ": " +
         (created.ok() ? "it returned null" : std::string(created.status().message())));
  }

  SimCluster& sim_;
  SimLog& log_;
  const Factory create_;
  const ChaosOptions options_;
  Rng random_;
  Rng test_random_;
  Rng extra_random_;
  std::vector<Fault> kinds_;  // a likelier kind has more entries
  std::vector<Process> nodes_;
  std::multimap<Time, std::function<void()>> planned_;
  Time step_time_{};
  Time end_{};
  Time heal_time_{};
  Time loss_end_time_{};
  int waits_ = 0;  // calls of RunUntilAll
  bool is_started_ = false;
  bool has_failed_ = false;
  bool is_failure_returned_ = false;
};

}  // namespace

std::unique_ptr<Runner> Runner::Create(SimCluster& sim, Factory create,
                                       const ChaosOptions& options) {
  return std::make_unique<FaultRunner>(sim, std::move(create), options);
}

}  // namespace sotto::testing::chaos_internal
