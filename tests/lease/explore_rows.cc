// Runs lease::RowMachine on several hosts against a model of the database, under seeded faults.
// It checks that a lock has one holder, that tokens rise, that no lease is lost before its
// deadline, and that locks work after the faults. Two locks are busy, and others have one-off
// names. The run ends with a restart of the database, while yesterday's names turn a day old.
//
//   explore_rows FIRST_SEED SEEDS [CONDITION]
//
// CONDITION names a part of the SQL that the model then ignores, to show that it is needed.
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/row_machine.h"
#include "gossip/protocol/rng.h"

namespace sotto::lease {
namespace {

constexpr int kHosts = 4;
constexpr Duration kFaultyTime = Duration::Seconds(600);
// The last fault can last 70 s, and can leave the gate's 60 s and a lease of 60 s behind.
constexpr Duration kQuietTime = Duration::Seconds(200);
constexpr Duration kFinalTime = Duration::Seconds(80);  // after the last restart
constexpr Duration kJobTtl = Duration::Seconds(6);
constexpr Duration kJobPeriod = Duration::Seconds(10);
constexpr Duration kDeletionTime = Duration::Seconds(20);  // after a free row is a day old
constexpr int kRequestsMax = kHosts * 4 * 880;             // four a second for each host
constexpr int64_t kClockStartMs = 1'800'000'000'000;
constexpr int64_t kDayMs = kFreeRowLifetime.millis();

Duration Ms(int64_t count) { return Duration::Millis(count); }

struct Table {
  Row server, floor;
  std::map<std::string, Row> locks;
};

// The meaning of the statements in store/tables/lease_rows.cc.
struct ModelDatabase {
  std::string Stamp() const {
    return (ignored == "epoch" ? "" : std::to_string(epoch)) + "/" +
           std::to_string(table.server.version) + "/" + std::to_string(table.floor.version);
  }

  bool ReportsMissingKey() const { return !has_key && ignored != "key"; }

  RowSnapshot Read(const RowRead& read, int64_t now_ms) const {
    RowSnapshot out{std::to_string(epoch), Stamp(), now_ms, table.server, table.floor};
    out.lacks_key = ReportsMissingKey();
    for (const std::string& name : read.names) {
      if (table.locks.contains(name)) out.locks[name] = table.locks.at(name);
    }
    if (!read.is_scan) return out;
    for (const auto& [name, row] : table.locks) {
      if (row.holder != 0 || std::cmp_less(row.token, now_ms - kDayMs)) out.locks[name] = row;
    }
    return out;
  }

  bool Holds(const RowWrite& write, const Row& old) const {
    switch (write.condition) {
      case RowWrite::Condition::kRenewal:
        return old.version != 0 && (table.server.version != 0 || ignored == "server-row") &&
               (old.holder == write.row.holder || old.token < write.row.token ||
                ignored == "renewer");
      case RowWrite::Condition::kHolder:
        return old.version != 0 && (old.holder == write.expected || ignored == "releaser");
      default:  // without the key, no insert conflicts with an existing row
        return (old.version == write.expected || ignored == "version" ||
                (write.expected == 0 && !has_key)) &&
               write.stamp == Stamp() && !ReportsMissingKey();
    }
  }

  bool Write(const RowWrite& write, int64_t now_ms) {
    if (write.condition == RowWrite::Condition::kPurge) {
      const auto is_purged = [&write](const auto& one) {
        return one.second.holder == 0 && one.second.token <= write.row.token &&
               std::ranges::count(write.purged, one.first) > 0;
      };
      return write.stamp == Stamp() && !ReportsMissingKey() &&
             std::erase_if(table.locks, is_purged) > 0;
    }
    Row& row = write.row.type == Row::Type::kServer  ? table.server
               : write.row.type == Row::Type::kFloor ? table.floor
                                                     : table.locks[write.row.name];
    const bool holds = Holds(write, row);
    if (holds) {
      row = write.row;
      row.written_ms = now_ms;
    }
    if (row.version == 0) table.locks.erase(write.row.name);
    return holds;
  }

  std::string ignored;
  Table table;
  uint64_t epoch = 1;
  bool has_key = true;
  Instant down_until, full_until, keyless_until;
};

struct Client {
  std::string name{};
  bool is_standing = false;  // otherwise it makes single calls, as `sotto lock` does
  bool takes_jobs = false;   // in each period, all hosts ask for the same new name
  uint64_t operation = 0;    // 0: none is open
  std::optional<Grant> grant;
  Instant next_call;
};

// What a host knows of the other server, as in store/tables/server_watch.cc.
struct ServerAnswer {
  std::string epoch;              // of the host's own server
  std::optional<Instant> sent{};  // the time of its question
  Instant arrived{};
  bool is_split = false;
  bool is_asking = false;
};

struct SimHost {
  int64_t rate = 1000;  // of its clock, in thousandths
  std::unique_ptr<RowMachine> machine;
  uint64_t boot = 0;
  uint64_t timer = 0;
  Instant paused_until, cut_off_until;
  bool uses_old_primary = false;  // while that is writable
  ServerAnswer answer;
  std::vector<Client> clients;
};

class RowWorld {
 public:
  RowWorld(uint64_t seed, const std::string& ignored) : rng_(seed) {
    database_.ignored = ignored;
    // A rollback needs one TTL per name and a clock that does not go back. Some seeds lack both.
    has_rollbacks_ = seed % 3 != 0;
    restores_in_place_ = seed % 5 == 0;
    for (const char* name : {"a", "b"}) ttls_[name] = RandomTtl();
    if (seed % 4 == 0) {
      StartWithVoters();
    } else {
      database_.table.server = {Row::Type::kServer, 1, "new"};
      database_.table.server.acquired_ms = kClockStartMs;
    }
    for (int host = 0; host < kHosts; ++host) {
      hosts_[host].rate = rng_.Chance(1, 2) ? 990 : 1010;
      Restart(host);
    }
    AddYesterdaysRows(rng_.Between(Ms(3'000), Ms(30'000)), kFaultyTime);
    After(Ms(1), [this] { Disturb(); });
  }

  // Returns the first violation, or nothing.
  std::string Run() {
    RunUntil(Instant() + kFaultyTime + kQuietTime / 2);
    const int before = holdings_;
    RunUntil(Instant() + kFaultyTime + kQuietTime);
    if (violation_.empty() && holdings_ == before) return "no grant after the faults";
    if (violation_.empty()) RestartWithOldNames();
    return violation_;
  }
  int holdings() const { return holdings_; }

 private:
  struct Holding {
    uint64_t holder = 0, token = 0;
    Instant end;
  };

  void RunUntil(Instant end) {
    while (violation_.empty() && !events_.empty() && events_.begin()->first < end) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      in_place_at_[database_.table.server.version] = now_;
      event.mapped()();
    }
  }
  void After(Duration delay, std::function<void()> event) {
    events_.emplace(now_ + delay, std::move(event));
  }
  bool IsFaulty() const { return now_ < Instant() + kFaultyTime; }
  // Pauses between the rollbacks let the server row settle.
  bool MayRollBack() const {
    return has_rollbacks_ && IsFaulty() && (now_ - Instant()).seconds() / 100 % 2 == 1;
  }
  Duration RandomTtl() { return Duration::Seconds(rng_.Chance(1, 6) ? 60 : 2 + rng_.Below(9)); }
  int64_t DatabaseMs() const {
    return kClockStartMs + (now_ - Instant()).millis() + clock_step_ms_;
  }
  Instant Local(int host) const {
    return Instant() + (now_ - Instant()) * hosts_[host].rate / 1000;
  }
  Instant Global(int host, Instant local) const {
    return Instant() + (local - Instant()) * 1000 / hosts_[host].rate;
  }
  Duration Delay() {
    if (IsFaulty() && rng_.Chance(1, 60)) return rng_.Between(Ms(100), Ms(4'000));
    return rng_.Between(Duration::Micros(200), Ms(8));
  }

  // ---- one-off names ----
  // Adds the free rows of the jobs that ran a day before the next `span`.
  void AddYesterdaysRows(Duration interval, Duration span) {
    for (int64_t ms = 0; ms < span.millis(); ms += interval.millis()) {
      const auto token = static_cast<uint64_t>(DatabaseMs() - kDayMs + ms);
      const std::string name = "old-" + std::to_string(token);
      database_.table.locks[name] = {Row::Type::kLock, rng_.Next() | 1, name, 0, "h0", token};
    }
  }

  // Each host must get a new name one TTL after the restart, and the old rows must not pile up.
  void RestartWithOldNames() {
    const Instant restart = now_;
    ++database_.epoch;
    AddYesterdaysRows(rng_.Chance(1, 4) ? Ms(200) : Ms(2'000), kFinalTime);
    for (int host = 0; host < kHosts; ++host) {
      hosts_[host].clients.push_back({"new-" + std::to_string(host), true});
      OnHost(host, Ms(0), nullptr);
    }
    RunUntil(restart + kJobTtl + Ms(200));
    for (int host = 0; host < kHosts && violation_.empty(); ++host) {
      if (!held_.contains("new-" + std::to_string(host))) violation_ = "late grant after a restart";
    }
    for (Instant at = now_; at < restart + kFinalTime && violation_.empty(); at = at + Ms(1'000)) {
      RunUntil(at);
      const int64_t oldest = DatabaseMs() - kDayMs - kDeletionTime.millis();
      for (const auto& [name, row] : database_.table.locks) {
        if (row.holder == 0 && std::cmp_less(row.token, oldest)) {
          violation_ = "the old row " + name + " is not deleted";
        }
        if (row.holder != 0 && DatabaseMs() - row.written_ms > (kTtlMax + kDeletionTime).millis()) {
          violation_ = "the expired row " + name + " is not freed";
        }
      }
    }
  }

  // The last voter stops at `voters_stop_`, just after it has renewed a lease with a high token.
  void StartWithVoters() {
    voters_stop_ = now_ + rng_.Between(Ms(0), Ms(90'000));
    voter_token_ = kClockStartMs + (has_rollbacks_ ? -kDayMs : 9 * kDayMs);
    held_["a"] = {1, voter_token_, voters_stop_ + kTtlMax * 98 / 99};
  }

  // ---- the checker ----
  void OnGrant(int host, const Grant& grant) {
    Holding& last = held_[grant.name];
    if (last.holder != grant.holder) {
      holdings_ += ttls_.contains(grant.name);
      const std::string where =
          " of lock " + grant.name + " at " + std::to_string((now_ - Instant()).millis()) + " ms";
      if (last.end > now_) violation_ = "overlap" + where;
      if (last.token >= grant.token) violation_ = "the token does not rise" + where;
    }
    last = {grant.holder, grant.token, Global(host, grant.deadline)};
  }
  void OnLoss(const Grant& grant) {
    const Holding& last = held_[grant.name];
    if (last.holder == grant.holder && last.end > now_ + Ms(1)) violation_ = "a lock is lost early";
  }
  void OnStop(const Grant& grant) {
    Holding& last = held_[grant.name];
    if (last.holder == grant.holder) last.end = std::min(last.end, now_);
  }

  // ---- hosts ----
  // A single-call client outlives its daemon, and keeps its handle.
  void Restart(int host) {
    SimHost& self = hosts_[host];
    self.machine = std::make_unique<RowMachine>("h" + std::to_string(host),
                                                host == 0 ? voter_token_ : 0, rng_.Next());
    ++self.boot;
    self.answer = {};
    if (self.clients.empty()) {
      self.clients = {{"a", host % 2 == 0}, {"b", host % 2 == 1}, {.takes_jobs = true}};
    }
    for (Client& client : self.clients) {
      client.operation = 0;
      if (client.is_standing) client.grant.reset();
    }
    OnHost(host, Ms(0), nullptr);
  }

  // Runs the input and a step on this process, as soon as the host is not paused.
  void OnHost(int host, Duration delay, const std::function<void(RowMachine&)>& input) {
    const uint64_t timer = input ? 0 : ++hosts_[host].timer;
    After(delay, [=, this, boot = hosts_[host].boot] {
      SimHost& self = hosts_[host];
      if (self.boot != boot || (!input && self.timer != timer)) return;
      if (now_ < self.paused_until) return OnHost(host, self.paused_until - now_, input);
      self.machine->At(Local(host));
      if (input) input(*self.machine);
      Step(host);
    });
  }

  void Step(int host) {
    SimHost& self = hosts_[host];
    Instant wake = now_ + Ms(5'000);
    for (Client& client : self.clients) {
      if (now_ >= client.next_call) Call(client, *self.machine);
    }
    const RowMachine::Output output = self.machine->Run();
    for (Client& client : self.clients) {
      for (const Result& result : output.results) {
        if (result.operation == client.operation) OnResult(host, client, result);
      }
      wake = std::min(wake, client.next_call);
    }
    if (output.request) Send(host, *output.request);
    for (const RowHint& hint : output.hints) SendHint(host, hint);
    if (output.wake != Instant::Never()) wake = std::min(wake, Global(host, output.wake));
    OnHost(host, std::max(wake - now_, Duration()) + Duration::Micros(50), nullptr);
  }

  // During the faults, a hint can be lost, late or false.
  void SendHint(int host, RowHint hint) {
    const int to = hint.member.back() - '0';
    hint.member = "h" + std::to_string(host);
    if (IsFaulty() && rng_.Chance(1, 10)) return;
    OnHost(to, Delay(), [hint](RowMachine& machine) { machine.OnHint(hint); });
    if (!IsFaulty() || !rng_.Chance(1, 10)) return;
    const RowHint lie{RowHint::Type::kFreed, "h" + std::to_string(to), hint.name};
    OnHost(host, Delay(), [lie](RowMachine& machine) { machine.OnHint(lie); });
  }

  void Call(Client& client, RowMachine& machine) {
    if (client.takes_jobs) return CallForJob(client, machine);
    const Duration ttl = !ttls_.contains(client.name) ? kJobTtl
                         : has_rollbacks_             ? ttls_[client.name]
                                                      : RandomTtl();
    const uint64_t open = std::exchange(client.operation, ++last_operation_);
    const Duration shortest = ttls_.contains(client.name) ? Ms(500) : 2 * kJobTtl;
    client.next_call =
        client.is_standing ? now_ + rng_.Between(shortest, Ms(40'000)) : Instant::Never();
    if (client.is_standing && open == 0) {
      machine.AcquireAndRenew(client.operation, client.name, ttl);
    } else if (client.is_standing || (client.grant && (!IsFaulty() || rng_.Chance(1, 6)))) {
      if (client.grant) OnStop(*client.grant);
      client.is_standing ? machine.Drop(open) : machine.Release(client.operation, *client.grant);
      client.grant.reset();
      client.operation = 0;
      client.next_call = now_ + rng_.Between(Ms(0), Ms(25'000));
    } else if (client.grant) {
      machine.Renew(client.operation, *client.grant);
    } else {
      machine.Acquire(client.operation, client.name, ttl, Ms(1'000) * rng_.Below(3));
    }
    // A restart loses the result of a single call.
    if (client.next_call == Instant::Never()) client.next_call = now_ + Ms(20'000);
  }

  // It never renews, and releases half of its locks.
  void CallForJob(Client& client, RowMachine& machine) {
    const int64_t period = (now_ - Instant()).millis() / kJobPeriod.millis();
    client.operation = ++last_operation_;
    client.next_call = Instant() + kJobPeriod * (period + 1);
    if (const auto grant = std::exchange(client.grant, std::nullopt); grant && period % 2 == 0) {
      OnStop(*grant);
      machine.Release(++last_operation_, *grant);
    }
    machine.Acquire(client.operation, "job-" + std::to_string(period), kJobTtl, Ms(0));
  }

  // A client that hears of a loss still works until its deadline, which is the worst case.
  void OnResult(int host, Client& client, const Result& result) {
    if (result.outcome == Outcome::kLost && client.grant) OnLoss(*client.grant);
    if (result.outcome == Outcome::kOk) {
      client.grant = result.grant;
      OnGrant(host, result.grant);
    } else if (result.outcome == Outcome::kLost && (client.is_standing || rng_.Chance(1, 2))) {
      client.grant.reset();
    }
    if (client.is_standing || client.takes_jobs) return;
    client.operation = 0;
    client.next_call = now_ + (result.outcome == Outcome::kOk ? result.grant.ttl / 5
                                                              : rng_.Between(Ms(50), Ms(3'000)));
  }

  // A request can arrive long after its sender has given up, and a reply can be lost.
  void Send(int host, const RowRequest& request) {
    if (++requests_ > kRequestsMax) violation_ = "too many statements";
    if (const auto* read = std::get_if<RowRead>(&request)) {
      if (read->is_scan || AnswerAge(host) > read->server_answer_age_max) AskOtherServer(host);
    }
    const auto is_answered = std::make_shared<bool>(false);
    const uint64_t boot = hosts_[host].boot;
    const auto answer = [=, this](Duration delay, const RowReply& reply) {
      if (hosts_[host].boot != boot) return;
      OnHost(host, delay, [=, this](RowMachine& machine) {
        if (std::exchange(*is_answered, true)) return;
        machine.OnReply(WithOtherServer(host, reply));
        if (!hosts_[host].answer.is_asking) machine.OnServersAnswered();
      });
    };
    const bool is_lost = IsFaulty() && rng_.Chance(1, 80);
    Duration there = is_lost && rng_.Chance(1, 2) ? rng_.Between(Ms(0), Ms(90'000)) : Delay();
    const Duration back = Delay();
    // The worst moment for a failover: it undoes a rival's grant just before this one arrives.
    const auto* write = std::get_if<RowWrite>(&request);
    if (write != nullptr && write->condition == RowWrite::Condition::kUnchanged && MayRollBack() &&
        !restores_in_place_ && rng_.Chance(1, 10)) {
      there = Ms(1'500);
      After(there - Ms(1), [this, backup = database_.table] {
        database_.table = backup;
        ++database_.epoch;
      });
    }
    if (is_lost || there + back > Ms(2'000)) answer(Ms(2'000), {.error = "timeout"});
    After(there, [=, this] {
      const bool is_down = now_ < std::max(database_.down_until, hosts_[host].cut_off_until);
      const RowReply reply = is_down ? RowReply{.error = "down"} : Execute(host, request);
      if (!is_lost) answer(back, reply);
    });
  }

  RowReply Execute(int host, const RowRequest& request) {
    const bool is_split = now_ < split_until_;
    ModelDatabase& server = is_split && hosts_[host].uses_old_primary ? old_primary_ : database_;
    database_.has_key = now_ >= database_.keyless_until;
    if (const auto* write = std::get_if<RowWrite>(&request)) {
      if (now_ < database_.full_until) return {.error = "the disk is full"};
      return {.is_applied = server.Write(*write, DatabaseMs())};
    }
    const RowRead& read = std::get<RowRead>(request);
    RowReply reply{.snapshot = server.Read(read, DatabaseMs())};
    reply.snapshot.may_have_voters = now_ < voters_stop_;
    if (read.checks_members) reply.snapshot.awaited.emplace(now_ < voters_stop_ ? 1 : 0, "voter");
    return reply;
  }

  // ---- the other server ----
  Duration AnswerAge(int host) const {
    const ServerAnswer& answer = hosts_[host].answer;
    if (!answer.sent) return Duration::Max();
    return now_ < answer.arrived + Ms(1'000) ? Duration() : now_ - *answer.sent;
  }

  void AskOtherServer(int host) {
    ServerAnswer& answer = hosts_[host].answer;
    if (AnswerAge(host) == Duration() || std::exchange(answer.is_asking, true)) return;
    const ServerAnswer next{.epoch = answer.epoch, .sent = now_, .is_split = now_ < split_until_};
    const Duration delay = rng_.Between(Ms(1), IsFaulty() ? Ms(1'900) : Ms(8));
    OnHost(host, delay, [=, this, &answer](RowMachine& machine) {
      if (answer.epoch != next.epoch) return;
      answer = next;
      answer.arrived = now_;
      machine.OnServersAnswered();
    });
  }

  RowReply WithOtherServer(int host, RowReply reply) {
    ServerAnswer& answer = hosts_[host].answer;
    RowSnapshot& snapshot = reply.snapshot;
    if (snapshot.epoch.empty()) return reply;
    if (snapshot.epoch != answer.epoch) {
      answer = {.epoch = snapshot.epoch};
      AskOtherServer(host);
    }
    snapshot.server_answer_age = AnswerAge(host);
    if (answer.is_split && database_.ignored != "servers")
      snapshot.conflicting_servers = {"a", "b"};
    return reply;
  }

  // ---- faults ----
  void Disturb() {
    if (!IsFaulty()) return;
    After(rng_.Between(Ms(1), Ms(8'000)), [this] { Disturb(); });
    const int host = static_cast<int>(rng_.Below(kHosts));
    const Instant until = now_ + rng_.Between(Ms(0), Ms(rng_.Chance(1, 8) ? 70'000 : 12'000));
    backups_.push_back(database_.table);
    const uint64_t fault = rng_.Below(25);
    if (fault < 6) hosts_[host].paused_until = until;
    if (fault >= 6 && fault < 11) hosts_[host].cut_off_until = until;
    if (fault >= 11 && fault < 16) Restart(host);
    if (fault == 16) database_.down_until = until;
    if (fault == 19) database_.full_until = until;
    if (fault == 17) clock_step_ms_ += rng_.Chance(1, 2) ? 2 * kDayMs : 30'000;
    if (fault == 18 && !has_rollbacks_) clock_step_ms_ -= rng_.Chance(1, 2) ? 3 * kDayMs : 30'000;
    if (fault > 20 && fault < 24 && MayRollBack()) RollBack(host);
    if (fault == 24 && MayRollBack() && now_ >= split_until_) PromoteWithoutFencing(until);
    // A dump drops the primary key before the table, and adds it after all data.
    if (fault == 20 || (fault == 21 && MayRollBack())) database_.keyless_until = until;
  }

  // Some hosts keep using the old primary, until an operator stops it.
  void PromoteWithoutFencing(Instant until) {
    old_primary_ = database_;
    ++database_.epoch;
    split_until_ = until;
    for (SimHost& host : hosts_) host.uses_old_primary = rng_.Chance(1, 2);
  }

  void RollBack(int host) {
    const uint64_t kind = restores_in_place_ ? 4 : rng_.Below(6);
    const size_t back =
        rng_.Below(kind < 3 ? std::min<size_t>(3, backups_.size()) : backups_.size());
    const Table& backup = backups_[backups_.size() - 1 - back];
    if (kind == 4) {  // an old backup is loaded into the same table of the same server
      // Nothing shows such a restore if the backup's server row was in place a moment ago.
      const bool is_visible = now_ - in_place_at_[backup.server.version] > Ms(46'000);
      if (is_visible) database_.table = backup;
      Restart(host);
    } else if (kind == 5 && now_ > voters_stop_ + kTtlMax) {  // a new replica finds it empty
      database_.table = {.server = {Row::Type::kServer, rng_.Next() | 1, "new"}};
      database_.table.server.acquired_ms = DatabaseMs();
      Restart(host);
    } else {  // a lagging failover, or a restore
      database_.table = backup;
      ++database_.epoch;
    }
  }

  Rng rng_;
  Instant now_;
  std::multimap<Instant, std::function<void()>> events_;
  ModelDatabase database_, old_primary_;
  Instant split_until_;  // both servers are writable until then
  std::vector<Table> backups_;
  std::map<uint64_t, Instant> in_place_at_;  // the last time, by the server row's version
  int64_t clock_step_ms_ = 0;
  bool has_rollbacks_ = false;
  bool restores_in_place_ = false;  // and has no other rollback
  Instant voters_stop_;
  uint64_t voter_token_ = 0;
  std::map<std::string, Duration> ttls_;  // of the busy locks
  SimHost hosts_[kHosts];
  uint64_t last_operation_ = 0;
  std::map<std::string, Holding> held_;
  int holdings_ = 0;  // of the busy locks
  int requests_ = 0;
  std::string violation_;
};

}  // namespace
}  // namespace sotto::lease

int main(int argc, char** argv) {
  if (argc < 3) {
    std::fputs("usage: explore_rows FIRST_SEED SEEDS [CONDITION]\n", stderr);
    return 2;
  }
  const uint64_t first = std::strtoull(argv[1], nullptr, 10);
  const uint64_t seeds = std::strtoull(argv[2], nullptr, 10);
  uint64_t holdings = 0;
  for (uint64_t seed = first; seed < first + seeds; ++seed) {
    sotto::lease::RowWorld world(seed, argc > 3 ? argv[3] : "");
    if (const std::string violation = world.Run(); !violation.empty()) {
      std::puts(("seed " + std::to_string(seed) + ": " + violation).c_str());
      return 1;
    }
    holdings += world.holdings();
  }
  std::puts(
      (std::to_string(seeds) + " seeds, " + std::to_string(holdings) + " holdings, no violation")
          .c_str());
  return 0;
}
