#include "tests/lease/world.h"

#include <algorithm>

namespace sotto::lease {

World::World(size_t hosts, uint64_t seed) : rng_(seed), hosts_(hosts), links_(hosts * hosts) {
  for (size_t i = 0; i < hosts; ++i) hosts_[i].name = std::string(1, static_cast<char>('a' + i));
  for (size_t i = 0; i < hosts; ++i) Start(i);
}

// ---- hosts --------------------------------------------------------------------------------------

Instant World::LocalNow(const Host& host) const {
  return Instant::FromNanos(now_.nanos() * host.clock_per_mille / 1'000);
}

Instant World::RealTime(const Host& host, Instant local) {
  return Instant::FromNanos((local.nanos() * 1'000 + host.clock_per_mille - 1) /
                            host.clock_per_mille);
}

void World::Start(size_t host) {
  Host& own = hosts_[host];
  if (own.machine) return;
  const auto peers = [this, host] {
    std::vector<Peer> others;
    for (size_t i = 0; i < size(); ++i) {
      if (i != host && network_.groups[i] == network_.groups[host]) {
        others.push_back({.name = hosts_[i].name,
                          .is_forgotten = network_.forgotten.contains(i),
                          .is_live = hosts_[i].machine != nullptr});
      }
    }
    return others;
  };
  own.machine = std::make_unique<Machine>(own.name, peers, own.disk, rng_.Next(), LocalNow(own));
  own.machine->set_round_trips([this, host](const std::string& name) {
    return LinkOf(host, static_cast<size_t>(name[0] - 'a')).estimate;
  });
  own.machine->set_time_of_day(
      [this, &own] { return own.unix_ms_at_start + (now_ - Instant()).millis(); });
  RunHost(host);
}

void World::Crash(size_t host) {
  Host& own = hosts_[host];
  own.machine.reset();
  own.callbacks.clear();
  own.wake = Instant::Never();
  ++own.boots;
}

void World::LoseDisk(size_t host, bool keeps_marker) {
  Crash(host);
  hosts_[host].disk = {.had_voters = keeps_marker && hosts_[host].disk.had_voters};
}

void World::Isolate(size_t host) {
  for (size_t other = 0; other < size(); ++other) {
    network_.cuts.insert({host, other});
    network_.cuts.insert({other, host});
  }
}

void World::SetTimeOfDay(size_t host, int64_t seconds) {
  hosts_[host].unix_ms_at_start = kTokenEpochUnixMs + seconds * 1'000 - (now_ - Instant()).millis();
}

void World::SetRoundTrip(size_t a, size_t b, Duration round_trip, Duration estimate_lag) {
  Link& link = LinkOf(a, b);
  link.round_trip = round_trip;
  if (estimate_lag == Duration()) link.estimate = round_trip;
  After(estimate_lag, [&link] { link.estimate = link.round_trip; });
}

uint64_t World::Do(size_t host, const Operation& operation, Callback callback) {
  Host& own = hosts_[host];
  if (!own.machine) return 0;
  const uint64_t number = ++operations_;
  if (callback) own.callbacks[number] = std::move(callback);
  operation(own.machine->At(LocalNow(own)), number);
  RunHost(host);
  return number;
}

Result World::Await(size_t host, const Operation& operation) {
  std::optional<Result> first;
  const uint64_t number = Do(host, operation, [&](const Result& result) {
    if (!first) first = result;
  });
  const Instant limit = now_ + Duration::Seconds(200);
  while (!first && Step(limit)) continue;
  hosts_[host].callbacks.erase(number);
  if (!first) Fail("an operation has no result");
  return first.value_or(Result{.outcome = Outcome::kBusy});
}

void World::RunHost(size_t index) {
  Host& own = hosts_[index];
  Machine::Output output = own.machine->At(LocalNow(own)).Run();
  for (Outgoing& send : output.sends) Send(index, std::move(send));
  if (output.store) Store(index, *std::move(output.store));
  own.changes.insert(own.changes.end(), output.changes.begin(), output.changes.end());
  for (Result& result : output.results) {
    if (result.grant.token != 0) Check(own, result.grant);
    After(Duration(), [&own, result = std::move(result)] {
      const auto found = own.callbacks.find(result.operation);
      if (found != own.callbacks.end()) Callback(found->second)(result);
    });
  }
  if (output.wake == Instant::Never()) return;
  const Instant wake = std::max(now_, RealTime(own, output.wake));
  if (wake >= own.wake) return;
  own.wake = wake;
  After(wake - now_, [this, &own, index, wake] {
    if (own.wake != wake) return;
    own.wake = Instant::Never();
    RunHost(index);
  });
}

// A crash can come before the write, or between the write and its confirmation.
void World::Store(size_t index, StoredState state) {
  if (lists_.try_emplace(state.list.rank, state.list.voters).first->second != state.list.voters) {
    Fail("a voter list has two successors");
  }
  state.had_voters = state.had_voters || state.list.exists();
  Host& own = hosts_[index];
  const Duration longest = Duration::Millis(rng_.Chance(network_.slow_percent, 100) ? 300 : 3);
  const Duration delay = own.disk_delay + rng_.Between({}, longest);
  After(delay, [=, this, &own, boots = own.boots, state = std::move(state)] {
    if (own.boots != boots) return;
    const bool ok = !own.is_disk_full;
    if (ok) own.disk = state;
    After(rng_.Between({}, longest), [this, &own, index, boots, ok] {
      if (own.boots != boots) return;
      own.machine->At(LocalNow(own)).OnStored(ok);
      RunHost(index);
    });
  });
}

void World::Send(size_t from, Outgoing send) {
  const auto to = static_cast<size_t>(send.to[0] - 'a');
  if (network_.cuts.contains({from, to}) || rng_.Chance(network_.loss_percent, 100)) return;
  if (network_.drops && network_.drops(from, to, send.message)) return;
  if (rng_.Chance(network_.duplicate_percent, 100)) Send(from, send);
  const bool is_slow = rng_.Chance(network_.slow_percent, 100);
  const Duration longest = is_slow ? network_.slow_delay : Duration::Millis(1);
  After(LinkOf(from, to).round_trip / 2 + network_.lags[to] + rng_.Between({}, longest),
        [this, from, to, message = std::move(send.message)] {
          Host& own = hosts_[to];
          if (!own.machine) return;
          own.machine->At(LocalNow(own)).OnMessage(hosts_[from].name, message);
          RunHost(to);
        });
}

// ---- the invariants -----------------------------------------------------------------------------

// A holder works until its deadline, even if its host's machine crashes.
void World::Check(const Host& host, const Grant& grant) {
  Holding& last = last_holdings_[grant.name];
  if (last.holder != grant.holder) {
    if (!last.has_stopped && now_ < last.until) Fail("two holders overlap");
    if (grant.token <= last.token) Fail("a token does not rise");
    last = {grant.holder, grant.token};
    ++holdings_;
    highest_token_ = std::max(highest_token_, grant.token);
  } else if (now_ >= last.until) {
    Fail("a lease was renewed after its deadline");
  }
  last.until = std::max(last.until, RealTime(host, grant.deadline));
}

void World::StopWork(const Grant& grant) {
  Holding& last = last_holdings_[grant.name];
  if (last.holder == grant.holder) last.has_stopped = true;
}

void World::Fail(const std::string& what) {
  if (violation_.empty()) violation_ = what + " at " + std::to_string(now_.nanos() / 1'000) + " us";
}

// ---- time ---------------------------------------------------------------------------------------

void World::After(Duration delay, std::function<void()> action) {
  events_.emplace(now_ + delay, std::move(action));
}

bool World::Step(Instant limit) {
  if (events_.empty() || events_.begin()->first > limit) return false;
  auto event = events_.extract(events_.begin());
  now_ = event.key();
  event.mapped()();
  return true;
}

void World::RunFor(Duration span) {
  const Instant limit = now_ + span;
  while (Step(limit)) continue;
  now_ = limit;
}

}  // namespace sotto::lease
