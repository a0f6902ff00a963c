// runs.h: the runs that change keys.
#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/sim/agent/actions.h"
#include "tests/sim/agent/database_checks.h"
#include "tests/sim/agent/key_checks.h"
#include "tests/sim/agent/liar.h"
#include "tests/sim/agent/network.h"
#include "tests/sim/agent/other_cluster.h"
#include "tests/sim/agent/renewal.h"
#include "tests/sim/agent/runs.h"

namespace sotto::agent_sim {
namespace {

constexpr int64_t kIntervalMs = 60'000;
// The schedule's jitter, the delay before a minority rotates, and time to detect failures.
constexpr int64_t kAgeMaxMs = kIntervalMs * 135 / 100 + 40'000;
// Enough for a few routine syncs.
constexpr int64_t kHealMaxMs = 240'000;

using Action = void (*)(World&);

struct Scenario {
  const char* name;
  std::vector<Action> actions;  // one of them happens after each pause
  int64_t pause_max_ms = 6'000;
  int64_t duration_ms = 36'000;
  bool has_schedule = false;
  Role last_role = Role::kHonest;
  bool needs_shared_store = false;
  bool has_application = false;  // it uses the first host's Systems table until the cluster heals
};

// The host that takes the order has not seen the newest key, which must be destroyed too.
void RotateNowAfterUpdate(World& world) {
  world.Count("now_after_update");
  UpdateRow(world);
  RotateNow(world);
}

// The schedule is off where it would hide a key change that never happens.
const std::vector<Scenario>& Scenarios() {
  static const std::vector<Scenario> scenarios = {
      {"evict",
       {Evict, Evict, Rotate, Rotate, Partition, Partition, BreakLink, Restart, LosePower, FillDisk,
        CutDatabase, RestoreSnapshot, DamageFile, Join, Vanish, Reset}},
      {"leak",
       {RotateNow, RotateNow, RotateNow, Rotate, Rotate, Partition, BreakLink, Restart, LosePower,
        FillDisk, CutDatabase, RestoreSnapshot, DamageFile, Join, Vanish, Reset}},
      {"mixed",
       {Evict, RotateNow, Rotate, RotateInSteps, Partition, BreakLink, Restart, LosePower, FillDisk,
        CutDatabase, JumpClock, RestoreSnapshot, DamageFile, Join},
       3'000,
       24'000},
      {"liar",
       {Evict, RotateNow, Rotate, Rotate, Partition, BreakLink, Restart, Join},
       6'000,
       24'000,
       false,
       Role::kLiar},
      {"churn", {ReplaceOldest, ReplaceOldest, ReplaceOldest, Restart}, 30'000, 150'000, true},
      {"clock", {JumpClock, JumpClock, JumpClock, Restart, Partition}, 20'000, 40'000, true},
      {.name = "application",
       .actions = {Restart, Restart, Restart, Partition, BreakLink, CutDatabase, LosePower},
       .pause_max_ms = 12'000,
       .duration_ms = 100'000,
       .has_schedule = true,
       .has_application = true},
      {.name = "clusters",
       .actions = {LoadForeignDump, LoadForeignDump, StartStranger, UseDatabaseCopy, Rotate, Rotate,
                   RotateNow, Evict, Partition, Restart, CutDatabase, Join},
       .needs_shared_store = true},
      {"manual",
       {UpdateRow, UpdateRow, RotateNow, RestartDuringRotateNow, RestartDuringRotateNow, Evict,
        RotateNowAfterUpdate, RotateNowAfterUpdate, Rotate, RotateInSteps, RotateInSteps, Partition,
        BreakLink, Restart, CutDatabase, Join}},
      {.name = "database",
       .actions = {FailOver, FailOver, FailOver, UpdateRow, EvictWithAccess, Evict, RotateNow,
                   RestartDuringRotateNow, Rotate, Rotate, Partition, BreakLink, Restart,
                   CutDatabase, Join, UndoEviction, ConfirmLostRemovals},
       .needs_shared_store = true},
  };
  return scenarios;
}

class Run {
 public:
  Run(uint64_t seed, const Scenario& scenario) : world_(seed), scenario_(scenario) {}

  SimResult ExecuteAtRandom(bool prefers_shared_store) {
    const bool is_shared =
        scenario_.needs_shared_store || (prefers_shared_store && !scenario_.has_application);
    const Layout layout{static_cast<size_t>(world_.Between(3, 5)), is_shared,
                        world_.rng.Chance(is_shared ? 2 : 1, 4), scenario_.last_role};
    world_.has_key_cache = scenario_.needs_shared_store && world_.rng.Chance(1, 2);
    return Execute(layout, [this](World& /*world*/) { Disturb(); });
  }

  SimResult Execute(const Layout& layout, const std::function<void(World&)>& script) {
    world_.Note("scenario", scenario_.name);
    world_.rotation = {scenario_.has_schedule ? kIntervalMs : 0, 30'000};
    world_.may_lie_destroy = scenario_.last_role == Role::kLiar && world_.rng.Chance(1, 2);
    Found(world_, layout);
    world_.After(500, [this] { Tick(); });
    world_.RunUntil(kStartMs + 4'000);
    if (scenario_.has_application) SetApplication(true);
    script(world_);
    Heal();
    if (scenario_.has_application) SetApplication(false);
    if (scenario_.has_schedule) AwaitScheduledRotation();
    CheckExpiry();
    CheckEnd();
    if (world_.has_failed()) world_.result.history += DescribeHosts(world_);
    return std::move(world_.result);
  }

 private:
  void SetApplication(bool is_running) {
    SetRowShared(world_, world_.hosts[0], is_running);
    is_row_shared_ = is_running;
    world_.Wait(kPollMs + 5'000);  // the host reads its table, and tells the members
  }

  void Disturb() {
    world_.is_lossy = true;
    const int64_t end_ms = world_.now_ms + scenario_.duration_ms;
    // One host sleeps through the churn, and returns to members that joined after it left.
    if (scenario_.actions[0] == ReplaceOldest) world_.hosts[0].node = nullptr;
    while (world_.now_ms < end_ms && !world_.has_failed()) {
      scenario_.actions[world_.rng.Below(scenario_.actions.size())](world_);
      // Short pauses put the next action into the middle of a key change.
      const int64_t pause_max_ms = world_.rng.Chance(1, 4) ? 150 : scenario_.pause_max_ms;
      world_.RunUntil(world_.now_ms + world_.Between(1, pause_max_ms));
    }
    CheckKeys();
  }

  void Heal() {
    for (Host& host : world_.hosts) {
      if (host.role == Role::kLiar && !host.is_evicted) EvictHost(world_, host);
    }
    world_.is_lossy = false;
    world_.RunUntil(std::max(world_.now_ms + 1'000, world_.faults_end_ms));
    world_.Note("heal", "");
    for (Host& host : world_.hosts) StartHost(world_, host);
    // A host cannot start until the shared table is repaired.
    const int64_t end_ms = world_.now_ms + kHealMaxMs;
    while (const Host* down =
               world_.Pick([](const Host& one) { return one.is_honest() && !one.node; })) {
      if (world_.now_ms > end_ms) world_.Fail("agreement: " + down->name + " never starts");
      if (world_.has_failed()) break;
      ConfirmLostRemovals(world_);
      world_.RunUntil(world_.now_ms + 1'000);
    }
    if (world_.has_failed()) return;
    for (Host& host : world_.hosts) {
      if (host.is_gone && !scenario_.has_schedule) Forget(world_, host);
    }
    // The nodes agree until their next read shows them a restore.
    if (world_.table_restores != 0) world_.Wait(kPollMs);
    RepeatLostEvictions();
    AwaitAgreement();
  }

  // No remaining member has stored the eviction, or none was running to take the command. The
  // operator repeats it.
  void RepeatLostEvictions() {
    for (Host& host : world_.hosts) {
      const auto knows = [&](const Host& one) {
        return one.is_honest() && MustReplaceKeysOf(*one.node, host);
      };
      const bool is_wanted = host.is_evicted || host.role == Role::kLiar;
      if (is_wanted && world_.Pick(knows) == nullptr) EvictHost(world_, host);
    }
  }

  void AwaitAgreement() {
    const int64_t begin_ms = world_.now_ms;
    while (!world_.has_failed()) {
      std::string problem = FindDisagreement(world_);
      if (problem.empty()) problem = FindIgnoredManualKey(world_);
      if (problem.empty()) return;
      const int64_t waited_ms = world_.now_ms - begin_ms;
      if (waited_ms > kHealMaxMs) return world_.Fail(problem);
      if (waited_ms % 20'000 == 15'000) ConfirmLostRemovals(world_);
      if (waited_ms % 20'000 == 19'000) FinishManualRotations(world_);
      if (waited_ms % 20'000 == 10'000) RemoveLockedOut();
      world_.RunUntil(world_.now_ms + 1'000);
    }
  }

  // The operator replaces the hosts that were locked out with permission.
  void RemoveLockedOut() {
    const bool has_leak = world_.result.counts.contains("leaked_keys_destroyed");
    const auto is_excused = [&](const Host& host) {
      return host.may_be_locked_out || world_.may_lie_destroy || (has_leak && host.has_lost_state);
    };
    const Host* anchor =
        world_.Pick([&](const Host& one) { return one.is_honest() && !is_excused(one); });
    if (anchor == nullptr) anchor = world_.Pick([](const Host& one) { return one.is_honest(); });
    for (Host& host : world_.hosts) {
      if (&host == anchor || !host.is_honest() || !is_excused(host)) continue;
      if (anchor->node->SeesAlive(host)) continue;
      world_.Count("locked_out");
      Remove(world_, host);
      Forget(world_, host);
    }
    RepeatLostEvictions();
  }

  void AwaitScheduledRotation() {
    if (world_.has_failed()) return;
    const Host& host = *world_.Pick([](const Host& one) { return one.is_honest(); });
    const KeyId key = host.node->sealing();
    const int64_t end_ms = world_.now_ms + kAgeMaxMs;
    while (!world_.has_failed() && host.node->sealing() == key) {
      if (world_.now_ms > end_ms) world_.Fail("clock: the schedule has stopped");
      world_.RunUntil(world_.now_ms + 1'000);
    }
    AwaitAgreement();
    // A jump causes one early rotation at most, and each side of a partition has its own schedule.
    const auto planned = static_cast<uint64_t>((world_.now_ms - kStartMs) / kIntervalMs);
    std::map<std::string, uint64_t>& counts = world_.result.counts;
    if (world_.keys.size() > 3 + planned + counts["clock_jump"] + counts["partition"]) {
      world_.Fail(absl::StrCat("clock: the schedule made ", world_.keys.size(), " keys"));
    }
  }

  void CheckExpiry() {
    world_.may_lie_destroy = false;  // the liar is evicted
    if (world_.has_failed() || !HasExemptHost(world_)) return;
    for (int64_t ms = 0; ms < kHealMaxMs && HasExemptHost(world_); ms += 1'000) world_.Wait(1'000);
    if (HasExemptHost(world_)) world_.Fail("expiry: " + FindDisagreement(world_));
    Host* const stopped = world_.Pick(&Host::is_honest);
    Host* const host =
        world_.Pick([&](const Host& one) { return one.is_honest() && &one != stopped; });
    if (host == nullptr || world_.has_failed()) return;
    world_.Note("crash", stopped->name);
    stopped->node = nullptr;
    RotateNowOn(world_, *host, {});
    world_.Wait(10'000);
    StartHost(world_, *stopped);
    if (HasExemptHost(world_)) world_.Fail("expiry: a host is exempt again");
    AwaitAgreement();
  }

  void CheckEnd() {
    CheckKeys();
    if (world_.result.counts["clock_jump"] == 0) return;
    for (const int64_t days : {400, 800, 1'200}) renewals_.RunRound(days);
  }

  void CheckKeys() {
    for (Host& host : world_.hosts) {
      if (host.node && host.is_honest()) CheckKeysOf(*host.node);
    }
  }

  // ---- once a second ----------------------------------------------------------------------------

  void Tick() {
    world_.After(1'000, [this] { Tick(); });
    NoteFaults();
    CheckRestoredLogins(world_);
    for (Host& host : world_.hosts) {
      if (host.keeps_access) ReadAllKeys(world_, host);
      if (host.role == Role::kLiar && host.node && world_.rng.Chance(1, 2)) Lie(*host.node);
    }
    if (world_.result.counts["clock_jump"] != 0) renewals_.RunRound();
    if (scenario_.has_schedule) CheckSchedule();
    CheckExposureIsReported();
  }

  void NoteFaults() {
    bool has_partition = false;
    size_t running = 0;
    for (const Host& host : world_.hosts) {
      has_partition = has_partition || host.side != 0;
      running += host.node ? 1 : 0;
      if (host.clock_offset_ms != 0) schedule_free_ms_ = world_.now_ms;
    }
    if (has_partition || running < 2 || is_row_shared_) schedule_free_ms_ = world_.now_ms;
  }

  void CheckSchedule() {
    if (is_row_shared_ && world_.keys.size() > 1) {
      world_.Fail("sharing: the schedule replaces the application's key on " +
                  world_.hosts[0].name);
    }
    for (const Host& host : world_.hosts) {
      if (!host.node || world_.now_ms - host.disturbed_ms < kGraceMs) continue;
      const int64_t used_ms = world_.keys[host.node->sealing()].first_used_ms;
      if (world_.now_ms - std::max(used_ms, schedule_free_ms_) > kAgeMaxMs) {
        world_.Fail("schedule: the key of " + host.name + " is too old");
      }
    }
  }

  // Once every honest host runs and has the same record, one of them knows each exposed key.
  void CheckExposureIsReported() {
    const Host *exposed = nullptr, *first = nullptr;
    bool is_excused = false;
    for (const Host& host : world_.hosts) {
      if (!host.is_honest()) continue;
      if (first == nullptr) first = &host;
      is_excused = !host.node || host.node->record().Digest() != first->node->record().Digest();
      if (is_excused) break;
      if (EvictedHolder(*host.node) != nullptr) exposed = &host;
    }
    for (const Host& host : world_.hosts) {
      if (is_excused || exposed == nullptr) break;
      is_excused = host.is_honest() &&
                   (Reports(*host.node, "KEY_EXPOSED") || Reports(*host.node, "STATE_CORRUPT"));
    }
    if (is_excused || exposed == nullptr) reported_ms_ = world_.now_ms;
    if (exposed == nullptr || world_.now_ms - reported_ms_ <= kGraceMs) return;
    world_.Fail(absl::StrCat("eviction: nobody reports that ", EvictedHolder(*exposed->node)->name,
                             " had the key ", ToString(exposed->node->sealing()), " of ",
                             exposed->name));
  }

  World world_;
  const Scenario& scenario_;
  Renewals renewals_{&world_};
  int64_t schedule_free_ms_ = kStartMs;  // since then nothing may delay the schedule
  int64_t reported_ms_ = kStartMs;
  bool is_row_shared_ = false;
};

}  // namespace

SimResult RunKeys(uint64_t seed) {
  const std::vector<Scenario>& scenarios = Scenarios();
  const Scenario& scenario = scenarios[seed % scenarios.size()];
  const bool prefers_shared_store = (seed / scenarios.size() + seed % scenarios.size()) % 2 == 1;
  return Run(seed, scenario).ExecuteAtRandom(prefers_shared_store);
}

SimResult RunKeyScript(uint64_t seed, const Layout& layout,
                       const std::function<void(World&)>& script) {
  const Scenario scenario{"script", {}};
  return Run(seed, scenario).Execute(layout, script);
}

SimResult RunOneRotation(size_t hosts, bool has_shared_store) {
  World world(hosts);
  world.rotation = {0, 10'000};
  Found(world, {.hosts = hosts, .has_shared_store = has_shared_store, .issuers = 0});
  world.RunUntil(world.now_ms + 5'000);
  world.result.counts.clear();
  for (Host& host : world.hosts) host.disturbed_ms = 0;
  Rotate(world);
  // Long enough for the removal of the old key, and too short for a routine sync.
  world.RunUntil(world.now_ms + 24'000);
  if (const std::string problem = FindDisagreement(world); !problem.empty()) world.Fail(problem);
  for (const Host& host : world.hosts) {
    if (host.had.size() == 2 && host.node->ring().keys().size() == 1) continue;
    world.Fail(host.name + " has not replaced its key");
  }
  return std::move(world.result);
}

}  // namespace sotto::agent_sim
