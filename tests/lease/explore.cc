// Random lease runs: `explore [FIRST_SEED COUNT]`. The defaults are SIM_SEED and SIM_SEEDS.
// It stops at the first violation, with exit code 1.
//
// In each run, clients compete for one lease while faults, wrong clocks and voter changes happen.
// Then all faults end, and the lease must become available again.
// A second run for each seed has no network faults, and checks progress through voter changes.
// In a third, one host or its disk fails in the middle of a change. A fourth has rival changes.
// In a fifth, voters lose their disks in turn and must get their votes back without a command.
// Two more runs check safety and progress on links whose round trips vary between 0 and 600 ms.
// In the last, all hosts are rebuilt or reverted to snapshots, and tokens must keep rising.
#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <map>
#include <span>

#include "tests/lease/world.h"
#include "tests/support/seeds.h"

namespace sotto::lease {
namespace {

constexpr char kLease[] = "job";
constexpr size_t kHosts = 5;
constexpr int64_t kToday = 50'000'000;  // in seconds since 2026
// Before 2026, behind, ahead, and too far ahead for 32 bits.
constexpr int64_t kWrongTimes[] = {-kToday, kToday - 3'600, kToday + 3'600, kToday * 9,
                                   kToday * 99};

Duration Millis(Rng& rng, int64_t most) { return rng.Between({}, Duration::Millis(most)); }

// Works like `sotto lock`, which outlives its daemon, or like the library, which does not.
class Client {
 public:
  Client(World& world, size_t host, Duration longest_work)
      : world_(world), host_(host), longest_work_(longest_work) {}

  void Stop() { is_stopped_ = true; }
  void Tick() {
    if (is_stopped_) return;
    Rng& rng = world_.rng();
    // Now and then the client freezes, and later sends a renewal that is out of date.
    world_.After(Millis(rng, rng.Chance(1, 40) ? 5'000 : 500), [this] { Tick(); });
    if (boots_ != world_.host(host_).boots) operation_ = standing_ = 0;
    boots_ = world_.host(host_).boots;
    if (grant_.token != 0 && world_.now() >= work_ends_) return EndWork();
    if (operation_ != 0 || standing_ != 0) return;
    if (grant_.token != 0) {
      operation_ = Do([this](Machine& m, uint64_t op) { m.holder().Renew(op, grant_); });
      return;
    }
    const Duration ttl = Duration::Seconds(rng.Chance(1, 6) ? 8 : 2);
    if (rng.Chance(1, 4)) {
      standing_ = Do([=](Machine& m, uint64_t op) { m.holder().AcquireAndRenew(op, kLease, ttl); });
    } else {
      operation_ = Do([=](Machine& m, uint64_t op) { m.holder().Acquire(op, kLease, ttl, ttl); });
    }
  }

 private:
  uint64_t Do(const World::Operation& operation) {
    return world_.Do(host_, operation, [this](const Result& result) {
      if (result.operation != operation_ && result.operation != standing_) return;
      operation_ = 0;
      if (result.outcome == Outcome::kLost) grant_ = {};
      if (result.outcome != Outcome::kOk) return;
      if (result.grant.holder != grant_.holder) {
        work_ends_ = world_.now() + world_.rng().Between({}, longest_work_);
      }
      grant_ = result.grant;
      if (is_stopped_) EndWork();
    });
  }

  void EndWork() {
    const Grant grant = std::exchange(grant_, {});
    operation_ = 0;
    if (const uint64_t standing = std::exchange(standing_, 0); standing != 0) {
      world_.StopWork(grant);
      world_.Do(host_, [=](Machine& m, uint64_t) { m.holder().Drop(standing); });
    } else if (world_.rng().Chance(3, 4)) {
      world_.StopWork(grant);
      world_.Do(host_, [&](Machine& m, uint64_t op) { m.holder().Release(op, grant); });
    }
  }

  World& world_;
  const size_t host_;
  const Duration longest_work_;
  uint64_t boots_ = 0;
  uint64_t operation_ = 0;
  uint64_t standing_ = 0;
  Grant grant_;
  Instant work_ends_;
  bool is_stopped_ = false;
};

World::Operation NameVoters(World& world, bool is_reset) {
  std::vector<std::string> names = {"a", "b", "c", "d", "e"};
  world.rng().Shuffle(std::span(names));
  constexpr size_t kCounts[] = {1, 3, 3, 3, 3, 5};
  names.resize(kCounts[world.rng().Below(6)]);
  ListChange change{names};
  // A clock can jump while the reset is in progress.
  if (is_reset) change.reset_floor = std::max(world.highest_token(), kClockTokenMax) + 1'000;
  return [change](Machine& m, uint64_t op) { m.changer().Begin(op, change); };
}

// The voter changes that operators start while the faults last.
class EarlierChanges {
 public:
  explicit EarlierChanges(World& world) : world_(world) {}

  void Begin(size_t host, bool is_reset) {
    const uint64_t operation =
        world_.Do(host, NameVoters(world_, is_reset), [this](const Result& result) {
          running_.erase(result.operation);
          if (are_faults_over_ && result.outcome == Outcome::kBusy) {
            world_.Fail("rival changes block each other without any fault");
          }
        });
    running_[operation] = {host, world_.now() + kCommandTimeout};
  }

  // Rivals finish one after the other, and their hosts refuse further changes until then.
  void AwaitResults() {
    are_faults_over_ = true;
    for (const auto& [operation, change] : std::map(running_)) {
      // A crash ends a change without a result, and removes its callback.
      while (running_.contains(operation) &&
             world_.host(change.host).callbacks.contains(operation)) {
        if (world_.now() >= change.deadline) return world_.Fail("a change outlasts its command");
        world_.RunFor(Duration::Millis(100));
      }
    }
  }

 private:
  static constexpr Duration kCommandTimeout = Duration::Seconds(150);  // of `sotto lock voters set`

  struct Change {
    size_t host = 0;
    Instant deadline;
  };

  World& world_;
  std::map<uint64_t, Change> running_;  // by operation
  bool are_faults_over_ = false;
};

// Without any marker, a cluster cannot be told from a new one, so the last marker is kept.
void LoseDisk(World& world, size_t host) {
  bool is_last_marker = true;
  for (size_t other = 0; other < kHosts; ++other) {
    if (other != host && world.host(other).disk.had_voters) is_last_marker = false;
  }
  world.LoseDisk(host, is_last_marker || world.rng().Chance(1, 2));
}

void InjectFault(World& world, EarlierChanges& changes, bool changes_voters) {
  Rng& rng = world.rng();
  World::Network& network = world.network();
  const size_t host = rng.Below(kHosts);
  const uint64_t choice = rng.Below(100);
  if (choice < 25) {
    world.Crash(host);
  } else if (choice < 28) {
    if (changes_voters) LoseDisk(world, host);
    if (changes_voters && rng.Chance(1, 10)) {  // all hosts are restored from backups
      for (size_t each = 0; each < kHosts; ++each) LoseDisk(world, each);
      world.After(Duration::Seconds(1), [&world] {
        for (size_t each = 0; each < kHosts; ++each) world.Start(each);
      });
    }
  } else if (choice < 38) {
    world.Isolate(host);
  } else if (choice < 46) {
    // Its replies come late, and then its requests are lost.
    network.lags[host] = Millis(rng, 1'500);
    world.After(Millis(rng, 2'000), [&network, host] {
      for (size_t to = 0; to < kHosts; ++to) network.cuts.insert({host, to});
      network.lags.erase(host);
    });
  } else if (choice < 55) {
    for (int i = 0; i < 4; ++i) network.cuts.insert({rng.Below(kHosts), rng.Below(kHosts)});
  } else if (choice < 75) {
    network.cuts.clear();
  } else if (choice < 82) {
    world.host(host).is_disk_full = true;
    world.After(Millis(rng, 4'000), [&world, host] { world.host(host).is_disk_full = false; });
  } else if (choice < 84) {
    world.host(host).disk_delay = Millis(rng, 1'500);
    world.After(Millis(rng, 2'000), [&world, host] { world.host(host).disk_delay = {}; });
  } else if (changes_voters) {
    const bool is_reset = rng.Chance(1, 20);
    changes.Begin(host, is_reset);
    if (rng.Chance(1, 2)) changes.Begin(rng.Below(kHosts), false);
  }
  world.After(Millis(rng, rng.Chance(1, 4) ? 3'000 : 20), [&world, host] { world.Start(host); });
}

// An operator follows the advice of the errors. Returns the violation, or null.
const char* Recover(World& world) {
  const auto name_voters = [&world](size_t host, bool is_reset) {
    const Outcome outcome = world.Await(host, NameVoters(world, is_reset)).outcome;
    if (outcome != Outcome::kBusy) return outcome;
    world.RunFor(Duration::Seconds(4));  // an earlier change has waited for holders until now
    return world.Await(host, NameVoters(world, is_reset)).outcome;
  };
  if (name_voters(0, false) != Outcome::kOk && name_voters(1, true) != Outcome::kOk) {
    return "a reset fails without any fault";
  }
  const Result result = world.Await(2, [](Machine& m, uint64_t op) {
    m.holder().Acquire(op, kLease, kTtlMin, kTtlMax + Duration::Seconds(30));
  });
  return result.outcome == Outcome::kOk ? nullptr : "the lease stays unavailable";
}

void ExpectRecovery(World& world, EarlierChanges& changes) {
  world.RunFor(Duration::Seconds(2));  // faults that are scheduled
  world.network() = {};
  world.RunFor(Duration::Seconds(4));  // delayed datagrams can still arrive during the recovery
  changes.AwaitResults();
  bool is_list_lost = true;
  for (size_t host = 0; host < kHosts; ++host) {
    if (world.host(host).disk.list.exists()) is_list_lost = false;
  }
  const char* violation = Recover(world);
  // A delayed datagram can bring back a list that every host had lost. That list conflicts with the
  // new one, so the operator must reset again (docs/locks.md).
  const VoterList& list = world.host(2).disk.list;
  const bool has_conflict = list.exists() && list.voters.empty();
  if (violation != nullptr && is_list_lost && has_conflict) violation = Recover(world);
  if (violation != nullptr) world.Fail(violation);
}

// Their TTL is the longest. New voters must fetch the names if a list has no room for them.
void HoldOtherNames(World& world, size_t count) {
  for (size_t i = 0; i < count; ++i) {
    world.Do(0, [i](Machine& m, uint64_t op) {
      m.holder().Acquire(op, std::to_string(i), Duration::Seconds(15), {});
    });
  }
}

int64_t DrawWrongTime(Rng& rng) { return kWrongTimes[rng.Below(std::size(kWrongTimes))]; }

// Any number of clocks can be wrong.
void ChangeClock(World& world) {
  Rng& rng = world.rng();
  const size_t host = rng.Below(kHosts);
  world.SetTimeOfDay(host, rng.Chance(1, 2) ? kToday : DrawWrongTime(rng));
}

// The faults start after `calm`, in which the first voters are named.
void RunFaults(World& world, Duration calm) {
  Rng& rng = world.rng();
  std::deque<Client> clients;
  const Duration longest_work = Duration::Millis(rng.Chance(1, 2) ? 300 : 5'000);
  for (size_t host = 0; host < kHosts; ++host) {
    world.host(host).clock_per_mille = rng.Chance(1, 2) ? 990 : 1'010;
    if (host < 3) clients.emplace_back(world, host, longest_work).Tick();
  }
  EarlierChanges changes(world);
  for (size_t host = 0; host < 2; ++host) {  // rival first lists
    world.After(Millis(rng, 20), [&changes, host] { changes.Begin(host, false); });
  }
  world.RunFor(calm);
  HoldOtherNames(world, rng.Chance(1, 3) ? kWaitNamesMax + 1 : rng.Below(2));
  world.network() = {.loss_percent = rng.Below(3) * 10,
                     .duplicate_percent = rng.Below(2) * 10,
                     .slow_percent = rng.Below(4) * 15,
                     .slow_delay = Duration::Millis(rng.Chance(1, 2) ? 900 : 15'000)};
  const bool changes_voters = rng.Chance(1, 2);
  const bool has_clocks = rng.Chance(1, 2);
  for (int i = 0; i < 40 && world.violation().empty(); ++i) {
    if (has_clocks) ChangeClock(world);
    InjectFault(world, changes, changes_voters);
    world.RunFor(Millis(rng, 1'000));
  }
  for (Client& client : clients) client.Stop();
  ExpectRecovery(world, changes);
}

void RunOnce(World& world) { RunFaults(world, Duration::Seconds(2)); }

// Renews through single calls, as `sotto lock` does. It must never come near its deadline.
class SteadyHolder {
 public:
  SteadyHolder(World& world, const std::string& name, Duration ttl)
      : world_(world), host_(world.rng().Below(kHosts)), renewed_(world.now()) {
    OnResult(world.Await(host_,
                         [&](Machine& m, uint64_t op) { m.holder().Acquire(op, name, ttl, {}); }));
  }

  size_t host() const { return host_; }

  Outcome Release() {
    is_released_ = true;
    world_.StopWork(grant_);
    return world_.Await(host_, [this](Machine& m, uint64_t op) { m.holder().Release(op, grant_); })
        .outcome;
  }

 private:
  void OnResult(const Result& result) {
    if (is_released_) return;
    const bool ok = result.outcome == Outcome::kOk;
    if (ok) grant_ = result.grant;
    if (world_.now() - renewed_ >= grant_.ttl * 7 / 10) {  // about when a command gets SIGTERM
      return world_.Fail("a connected holder loses its lease");
    }
    if (ok) renewed_ = world_.now();
    world_.After(ok ? grant_.ttl / kRenewalsPerTtl : Duration::Millis(50), [this] {
      world_.Do(
          host_, [this](Machine& m, uint64_t op) { m.holder().Renew(op, grant_); },
          [this](const Result& next) { OnResult(next); });
    });
  }

  World& world_;
  const size_t host_;
  Instant renewed_;
  Grant grant_;
  bool is_released_ = false;
};

// As `sotto lock voters set` does before it returns.
void AwaitMovedHolders(World& world, size_t proposer) {
  for (const Instant limit = world.now() + kTtlMax; world.now() < limit;) {
    const Result result =
        world.Await(proposer, [](Machine& m, uint64_t op) { m.monitor().ListLeases(op); });
    if (std::ranges::count(result.voters, ReplyCode::kWaiting, &VoterStatus::code) == 0) return;
    world.RunFor(Duration::Millis(200));
  }
  world.Fail("the voters keep waiting");
}

void RunProgress(World& world) {
  Rng& rng = world.rng();
  world.Await(0, NameVoters(world, false));
  size_t proposer = 0;
  SteadyHolder quick(world, kLease, kTtlMin);
  SteadyHolder slow(world, "slow", Duration::Seconds(20));
  for (int change = 0; change < 2; ++change) {
    world.RunFor(Duration::Millis(400) + Millis(rng, 500));
    for (size_t host = 0; host < kHosts; ++host) {
      world.host(host).is_disk_full = rng.Chance(1, 6);
      world.host(host).disk_delay = Millis(rng, rng.Chance(1, 4) ? 2'000 : 60);
    }
    proposer = rng.Below(kHosts);
    world.Await(proposer, NameVoters(world, false));  // it may fail
    AwaitMovedHolders(world, proposer);
  }
  for (size_t host = 0; host < kHosts; ++host) {
    world.host(host).is_disk_full = false;
    world.host(host).disk_delay = {};
  }
  world.RunFor(Duration::Seconds(4));
  for (int change = 0; change < 2; ++change) {  // without a pause
    proposer = rng.Below(kHosts);
    if (world.Await(proposer, NameVoters(world, false)).outcome != Outcome::kOk) {
      world.Fail("a change fails without any fault");
    }
  }
  AwaitMovedHolders(world, proposer);
  quick.Release();
  for (const char* name : {kLease, "unused"}) {
    const Result result = world.Await(rng.Below(kHosts), [&](Machine& m, uint64_t op) {
      m.holder().Acquire(op, name, kTtlMin, {});
    });
    if (result.outcome != Outcome::kOk) world.Fail("a finished change delays a takeover");
  }
}

void RunInterruptedChange(World& world) {
  Rng& rng = world.rng();
  const auto name_three = [&rng] {
    std::vector<std::string> names = {"a", "b", "c", "d", "e"};
    rng.Shuffle(std::span(names));
    names.resize(3);
    return [names](Machine& m, uint64_t op) { m.changer().Begin(op, {names}); };
  };
  world.Await(0, name_three());
  SteadyHolder holder(world, kLease, kTtlMin);
  for (size_t host = 0; host < kHosts; ++host) world.host(host).disk_delay = Millis(rng, 40);
  world.RunFor(Duration::Millis(400) + Millis(rng, 500));
  const size_t victim = (holder.host() + 1 + rng.Below(kHosts - 1)) % kHosts;
  const auto fail = [&world, victim, kind = rng.Below(4)] {
    if (kind == 0) world.Crash(victim);
    if (kind == 1) world.Isolate(victim);
    if (kind == 2) world.host(victim).is_disk_full = true;
    if (kind == 3) world.host(victim).disk_delay = Duration::Seconds(5);
  };
  world.network().drops = [&](size_t, size_t, const Message& message) {
    if (message.kind == Kind::kPrepare) world.After(Millis(rng, 150), fail);
    return false;
  };
  world.Do(rng.Chance(2, 3) ? victim : rng.Below(kHosts), name_three());
  world.RunFor(Duration::Seconds(10));
  holder.Release();
  const Result result = world.Await(
      holder.host(), [](Machine& m, uint64_t op) { m.holder().Acquire(op, kLease, kTtlMin, {}); });
  if (result.outcome != Outcome::kOk) world.Fail("an interrupted change blocks new grants");
}

// The voters' repairs race with each other and with a rival, and nobody hears which list has won.
void RunRivalChanges(World& world) {
  Rng& rng = world.rng();
  world.Await(0, NameVoters(world, false));
  world.RunFor(Duration::Millis(100));
  world.network().drops = [&rng](size_t, size_t, const Message& message) {
    if (message.list && message.list->rank.epoch > 0) return true;
    return message.ballot != 0 && rng.Chance(1, 2);
  };
  for (size_t host = 0; host < 2; ++host) {
    world.After(Millis(rng, 300), [&world, host] { world.Do(host, NameVoters(world, false)); });
  }
  world.RunFor(Duration::Seconds(3));
}

void RunRestorations(World& world) {
  Rng& rng = world.rng();
  world.Await(0, [](Machine& m, uint64_t op) { m.changer().Begin(op, {{"a", "b", "c"}}); });
  SteadyHolder holder(world, kLease, kTtlMin);
  for (size_t host = 0; host < kHosts; ++host) world.host(host).disk_delay = Millis(rng, 40);
  const auto replace = [&](size_t host) {
    world.RunFor(Duration::Millis(400) + Millis(rng, 1'000));
    LoseDisk(world, host);
    world.Start(host);
  };
  for (size_t host = 0; host < 3; ++host) {
    if (host == holder.host()) continue;
    replace(host);
    world.RunFor(Duration::Seconds(4));
    const NamedVoter* voter = world.host(host).disk.list.Find(world.host(host).name);
    if (voter == nullptr || voter->id != world.host(host).disk.id) world.Fail("a vote stays lost");
  }
  // An operator's change races with a restoration, and must win in the end.
  replace((holder.host() + 1) % 3);
  world.RunFor(Millis(rng, 1'500));
  const std::vector<std::string> wanted = {"c", "d", "e"};
  const Result result = world.Await(
      rng.Below(kHosts), [&](Machine& m, uint64_t op) { m.changer().Begin(op, {wanted}); });
  world.RunFor(Duration::Seconds(4));
  if (result.outcome != Outcome::kOk || world.host(2).disk.list.Names() != wanted) {
    world.Fail("a restoration defeats an operator's change");
  }
}

// ---- rebuilt voters -----------------------------------------------------------------------------

void ExpectTokenFromClock(World& world) {
  const size_t host = world.rng().Below(kHosts);
  if (world.rng().Chance(1, 2)) {  // it has just booted, and knows no other clock
    world.Crash(host);
    world.Start(host);
  }
  const Result result = world.Await(
      host, [](Machine& m, uint64_t op) { m.holder().Acquire(op, kLease, kTtlMin, kTtlMax); });
  const int64_t today = kToday + (world.now() - Instant()).seconds();
  if (std::abs(static_cast<int64_t>(result.grant.token) - today) > 1) {
    world.Fail("a token does not follow the right clocks");
  }
  world.RunFor(kTtlMin + Millis(world.rng(), 2'000));
}

// One clock is wrong, and nobody gives a token floor.
void RunRebuilds(World& world) {
  Rng& rng = world.rng();
  for (size_t host = 0; host < kHosts; ++host) world.SetTimeOfDay(host, kToday);
  const int64_t wrong_time = DrawWrongTime(rng);
  world.SetTimeOfDay(rng.Below(kHosts), wrong_time);
  std::vector<std::string> voters = {"a", "b", "c", "d", "e"};
  voters.resize(1 + 2 * rng.Below(3));
  for (int life = 0; life < 3; ++life) {
    world.Await(0, [&](Machine& m, uint64_t op) { m.changer().Begin(op, {voters}); });
    ExpectTokenFromClock(world);
    std::vector<StoredState> disks(kHosts);
    if (rng.Chance(1, 2)) {  // snapshots instead of empty disks
      for (size_t host = 0; host < kHosts; ++host) disks[host] = world.host(host).disk;
    }
    ExpectTokenFromClock(world);
    for (size_t host = 0; host < kHosts; ++host) {
      world.Crash(host);
      world.host(host).disk = disks[host];
    }
    world.RunFor(Duration::Seconds(1));
    for (size_t host = 0; host < kHosts; ++host) world.Start(host);
  }
}

// ---- links with delay ---------------------------------------------------------------------------

constexpr Duration kLongestRoundTrip = Duration::Millis(600);
constexpr Duration kLongestEstimateLag = Duration::Seconds(3);
constexpr Duration kDistantTtl = Duration::Seconds(10);  // docs/locks.md advises it for 600 ms

Duration DrawRoundTrip(Rng& rng) {
  if (rng.Chance(1, 2)) return rng.Between({}, kLongestRoundTrip);
  return rng.Chance(1, 2) ? kLongestRoundTrip : Duration();
}

// Draws a round trip for each link, and then keeps changing single links.
class VaryingLinks {
 public:
  explicit VaryingLinks(World& world) : world_(world) {
    for (size_t a = 0; a < kHosts; ++a) {
      for (size_t b = 0; b < a; ++b) world.SetRoundTrip(a, b, DrawRoundTrip(world.rng()));
    }
    ChangeOne();
  }

  // Ends the changes, and lets the estimates catch up.
  void Settle() {
    is_settled_ = true;
    world_.RunFor(kLongestEstimateLag);
  }

 private:
  void ChangeOne() {
    if (is_settled_) return;
    Rng& rng = world_.rng();
    const size_t a = rng.Below(kHosts);
    const size_t b = (a + 1 + rng.Below(kHosts - 1)) % kHosts;
    const Duration round_trip = DrawRoundTrip(rng);
    world_.SetRoundTrip(a, b, round_trip, rng.Between({}, kLongestEstimateLag));
    world_.After(Millis(rng, 2'000), [this] { ChangeOne(); });
  }

  World& world_;
  bool is_settled_ = false;
};

void RunDistantFaults(World& world) {
  VaryingLinks links(world);
  RunFaults(world, Duration::Seconds(6));
}

// All hosts ask for a free lease at once and do not wait, as for a scheduled job.
void ExpectOneWinner(World& world) {
  const uint64_t before = world.holdings();
  for (size_t host = 0; host < kHosts; ++host) {
    world.Do(host, [](Machine& m, uint64_t op) { m.holder().Acquire(op, "cron", kTtlMax, {}); });
  }
  world.RunFor(Duration::Seconds(10));
  if (world.holdings() != before + 1) world.Fail("no distant rival gets a free lease");
}

void ExpectOneFailback(World& world, SteadyHolder& holder) {
  const size_t preferred = (holder.host() + 1 + world.rng().Below(kHosts - 1)) % kHosts;
  for (size_t host = 0; host < kHosts; ++host) {
    world.Do(host, [&](Machine& m, uint64_t op) {
      m.holder().Acquire(op, kLease, kDistantTtl, kTtlMax, host == preferred ? 2 : 1);
    });
  }
  world.RunFor(Duration::Seconds(3) + Millis(world.rng(), 1'000));
  if (holder.Release() != Outcome::kOk) world.Fail("a distant release reports a failure");
  world.RunFor(Duration::Seconds(3));
  const Result listing =
      world.Await(0, [](Machine& m, uint64_t op) { m.monitor().ListLeases(op); });
  if (std::ranges::count(listing.voters, ReplyCode::kSilent, &VoterStatus::code) > 0) {
    world.Fail("a distant voter is listed as unreachable");
  }
  const auto held = std::ranges::find(listing.leases, kLease, &HeldLease::name);
  if (held == listing.leases.end() || held->member != world.host(preferred).name) {
    world.Fail("the preferred host does not get the lease");
  }
}

void RunDistantProgress(World& world) {
  VaryingLinks links(world);
  world.Await(0, [](Machine& m, uint64_t op) { m.changer().Begin(op, {{"a", "b", "c"}}); });
  world.RunFor(kLongestRoundTrip);
  SteadyHolder holder(world, kLease, kDistantTtl);
  const size_t replaced = (holder.host() + 1) % 3;
  LoseDisk(world, replaced);
  world.Start(replaced);
  world.RunFor(Duration::Seconds(15));
  const StoredState& disk = world.host(replaced).disk;
  const NamedVoter* voter = disk.list.Find(world.host(replaced).name);
  if (voter == nullptr || voter->id != disk.id) world.Fail("a distant vote stays lost");
  const size_t proposer = world.rng().Below(kHosts);
  if (world.Await(proposer, NameVoters(world, false)).outcome != Outcome::kOk) {
    world.Fail("a change fails over distant links");
  }
  ExpectOneWinner(world);
  links.Settle();
  ExpectOneFailback(world, holder);
}

}  // namespace
}  // namespace sotto::lease

int main(int argc, char** argv) {
  if (argc != 1 && argc != 3) return std::fputs("usage: explore [FIRST_SEED COUNT]\n", stderr), 2;
  sotto::SeedRange seeds = sotto::SeedsFromEnvironment(1);
  if (argc == 3) {
    seeds.first = sotto::NumberOrExit("FIRST_SEED", argv[1], 0);
    seeds.count = sotto::NumberOrExit("COUNT", argv[2], 1);
  }
  uint64_t holdings = 0;
  for (uint64_t seed = seeds.first; seed < seeds.end(); ++seed) {
    for (const auto run : {sotto::lease::RunOnce, sotto::lease::RunProgress,
                           sotto::lease::RunInterruptedChange, sotto::lease::RunRivalChanges,
                           sotto::lease::RunRestorations, sotto::lease::RunDistantFaults,
                           sotto::lease::RunDistantProgress, sotto::lease::RunRebuilds}) {
      sotto::lease::World world(sotto::lease::kHosts, seed);
      run(world);
      if (run == sotto::lease::RunOnce) holdings += world.holdings();
      if (world.violation().empty()) continue;
      std::printf("seed %" PRIu64 ": %s\n", seed, world.violation().c_str());
      return 1;
    }
  }
  std::printf("%" PRIu64 " seeds, %" PRIu64 " holdings, no violation\n", seeds.count, holdings);
  return 0;
}
