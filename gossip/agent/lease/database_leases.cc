#include "gossip/agent/lease/database_leases.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/base/mutex.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node/view_changes.h"
#include "gossip/protocol/lease/row_machine.h"
#include "gossip/wire/lease_codec.h"
#include "sotto/coded_error.h"
#include "sotto/node.h"
#include "store/tables/lease_rows.h"
#include "store/tables/server_watch.h"

namespace sotto {
namespace {

uint64_t HighestVoterToken(const lease::StoredState& state) {
  uint64_t highest = std::max(state.floor, state.list.floor);
  for (const auto& [name, grant] : state.grants) highest = std::max(highest, grant.highest);
  return highest;
}

bool HasDatabaseLocks(const MemberInfo& member) {
  return member.is_self || (member.claims->capabilities & kCapabilityDatabaseLocks) != 0;
}

// Hints reuse two messages of the voters' protocol, which has other meanings for them.
bool TakesLockHints(const NodeView& view, const std::string& name) {
  const MemberInfo* member = view.Find(name);
  return member != nullptr && HasDatabaseLocks(*member);
}

std::vector<std::string> LiveMembersWithoutSetting(const NodeView& view) {
  return NamesOfLive(view, [](const MemberInfo& member) { return !HasDatabaseLocks(member); });
}

// The members that might vote, or take their locks from another database. `rows` has the names of
// those that use this one.
std::vector<std::string> AwaitedByLockGate(const NodeView& view, const Roster& roster,
                                           const std::set<std::string>& rows) {
  const Roster::CensusRef census = roster.Get();
  std::set<std::string> names = rows;
  names.insert(census->live.begin(), census->live.end());
  names.insert(census->dead.begin(), census->dead.end());
  for (const std::string& name : roster.Awaited()) names.insert(name);
  std::erase_if(names, [&](const std::string& name) {
    // A replica counts as gone once gossip calls it dead, but its row shows that it may still run.
    const bool is_gone = census->gone.contains(name) && !rows.contains(name);
    return is_gone || census->left.contains(name) || roster.IsEvicted(name);
  });
  for (const MemberInfo& member : view.members) {
    const bool is_living = IsLiving(member.state);
    const bool is_here = member.is_self || !is_living || rows.contains(member.name);
    if (member.state == MemberState::kLeft || (HasDatabaseLocks(member) && is_here)) {
      names.erase(member.name);
    } else if (is_living) {
      names.insert(member.name);
    }
  }
  return {names.begin(), names.end()};
}

class DatabaseLeases final : public LeaseEngine {
 public:
  DatabaseLeases(const LeaseDriver::Host& host, const lease::StoredState& state,
                 const Roster* roster, std::shared_ptr<LeaseRows> rows,
                 std::shared_ptr<ServerWatch> servers)
      : host_(host),
        roster_(roster),
        rows_(std::move(rows)),
        servers_(std::move(servers)),
        machine_(host.name, HighestVoterToken(state), host.seed),
        voter_state_(state),
        had_list_(state.list.exists()) {
    servers_->set_on_answer(host_.wake);
  }

  void Begin(Instant now, std::optional<GroupRule> own_rule, bool is_evicted) override {
    machine_.At(now).set_own_rule(std::move(own_rule));
    is_evicted_ = is_evicted;
  }
  void Acquire(uint64_t operation, const lease::Grant& wanted, Duration wait, uint32_t) override {
    machine_.Acquire(operation, wanted.name, wanted.ttl, wait);
  }
  void AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl) override {
    machine_.AcquireAndRenew(operation, name, ttl);
  }
  void Renew(uint64_t operation, const lease::Grant& grant) override {
    machine_.Renew(operation, grant);
  }
  void Release(uint64_t operation, const lease::Grant& grant) override {
    machine_.Release(operation, grant);
  }
  void Drop(uint64_t operation) override { machine_.Drop(operation); }
  void ListLeases(uint64_t operation) override { machine_.ListLeases(operation); }

  void Receive(const std::string& from, const std::string& payload,
               const std::optional<GroupRule>& rule) override {
    const std::optional<lease::Message> message = lease::DecodeMessage(payload);
    if (!message || !lease::IsValidLeaseName(message->name)) return;
    if (rule && !rule->Allows(Permission::kLock, message->name)) return;
    if (!TakesLockHints(*host_.view(), from)) return;
    if (message->kind == lease::Kind::kQuery) {
      machine_.OnHint({lease::RowHint::Type::kWaiting, from, message->name, message->holder});
    } else if (message->kind == lease::Kind::kFreed) {
      machine_.OnHint({lease::RowHint::Type::kFreed, from, message->name});
    }
  }

  Output Run() override {
    std::optional<lease::RowReply> reply = ExchangeReply(std::nullopt);
    // The clock is read after the reply was taken, so no wait starts before its row was written.
    machine_.At(host_.now());
    if (reply) {
      reply->snapshot.may_have_voters |= had_list_;
      AddOtherServers(reply->snapshot);
      machine_.OnReply(*std::move(reply));
      EraseVoterList();
      if (const std::shared_ptr<const NodeView> view = host_.view(); !cursor_.IsAt(*view)) {
        cursor_.Advance(*view);
        without_setting_ = LiveMembersWithoutSetting(*view);
      }
    }
    if (!servers_->IsPending()) machine_.OnServersAnswered();
    lease::RowMachine::Output output = machine_.Run();
    for (const lease::RowHint& hint : output.hints) Send(hint);
    if (output.request) Start(*output.request);
    for (lease::Result& result : output.results) {
      result.is_from_database = true;
      result.is_evicted = is_evicted_;
      if (result.problem.empty()) result.without_setting = without_setting_;
    }
    // The driver's thread would exit if it had no next wake-up.
    const Instant wake = std::min(output.wake, host_.now() + Duration::Seconds(5));
    return {std::move(output.results), std::move(output.changes), wake};
  }

  Health health() override {
    Health out{.is_database = true, .problem = machine_.Problem(), .held = machine_.HeldLeases()};
    if (out.problem.empty()) out.without_setting = without_setting_;
    out.is_planned_wait = machine_.IsPlannedWait();
    if (!machine_.DatabaseError().empty()) out.error_code = LastErrorCode();
    out.is_releasing = machine_.is_releasing();
    return out;
  }

  void Stop() override {
    servers_->Stop();
    thread_.Join();
    rows_->Disconnect();
  }

 private:
  void Send(const lease::RowHint& hint) {
    if (!TakesLockHints(*host_.view(), hint.member)) return;
    const bool is_freed = hint.type == lease::RowHint::Type::kFreed;
    host_.send(hint.member,
               lease::EncodeMessage({.kind = is_freed ? lease::Kind::kFreed : lease::Kind::kQuery,
                                     .name = hint.name,
                                     .holder = hint.holder}));
  }

  // The reply to a write or to a failed read has no epoch.
  void AddOtherServers(lease::RowSnapshot& snapshot) {
    if (snapshot.epoch.empty()) return;
    servers_->SetEpoch(snapshot.epoch);
    // In this order, an answer that arrives between the two calls is not missed.
    snapshot.server_answer_age = servers_->AnswerAge();
    snapshot.conflicting_servers = servers_->ListConflicting();
  }

  // If this node later runs without the setting, it demands a reset and does not vote.
  void EraseVoterList() {
    const lease::RowObserver& observer = machine_.observer();
    const auto& awaited = observer.last().awaited;
    if (observer.is_open()) had_list_ = false;
    if (!voter_state_ || (!observer.is_open() && (!awaited || !awaited->empty()))) return;
    const lease::StoredState old = *std::exchange(voter_state_, std::nullopt);
    host_.store({.floor = HighestVoterToken(old),
                 .min_generation = std::max(old.min_generation, old.list.rank.generation),
                 .had_voters = true,
                 .handle_key = old.handle_key});
  }

  void Start(const lease::RowRequest& request) {
    if (is_evicted_) {
      rows_->Disconnect();  // no statement is running
      servers_->Disconnect();
      return DeliverFailure("this node was evicted", "");
    }
    if (const auto* read = std::get_if<lease::RowRead>(&request)) {
      if (read->is_scan || servers_->AnswerAge() > read->server_answer_age_max) servers_->Refresh();
    }
    const bool is_posted = thread_.Post([this, request] {
      lease::RowReply reply;
      const absl::Status status = Execute(request, reply);
      if (status.ok()) return Deliver(std::move(reply));
      const std::string code = ErrorCode(status);
      DeliverFailure(std::string(status.message()) + " (" + code + ")", code);
    });
    if (!is_posted) DeliverFailure("could not start a thread", "");
  }

  // Runs on `thread_`.
  absl::Status Execute(const lease::RowRequest& request, lease::RowReply& reply) {
    if (const auto* write = std::get_if<lease::RowWrite>(&request)) {
      SOTTO_ASSIGN_OR_RETURN(reply.is_applied, rows_->Write(*write));
      return absl::OkStatus();
    }
    const lease::RowRead& read = std::get<lease::RowRead>(request);
    SOTTO_ASSIGN_OR_RETURN(reply.snapshot, rows_->Read(read));
    const std::shared_ptr<const NodeView> view = host_.view();
    reply.snapshot.may_have_voters = !LiveMembersWithoutSetting(*view).empty();
    reply.snapshot.has_peers = !IsAlone(*view);
    if (!read.checks_members) return absl::OkStatus();
    SOTTO_ASSIGN_OR_RETURN(const std::set<std::string> members, rows_->ReadMembers());
    reply.snapshot.awaited = AwaitedByLockGate(*view, *roster_, members);
    return absl::OkStatus();
  }

  void Deliver(lease::RowReply reply) {
    ExchangeReply(std::move(reply));
    host_.wake();
  }

  void DeliverFailure(std::string error, std::string code) {
    {
      const MutexLock lock(mutex_);
      last_error_code_ = std::move(code);
    }
    Deliver({.error = std::move(error)});
  }

  std::string LastErrorCode() {
    const MutexLock lock(mutex_);
    return last_error_code_;
  }

  std::optional<lease::RowReply> ExchangeReply(std::optional<lease::RowReply> reply) {
    const MutexLock lock(mutex_);
    return std::exchange(reply_, std::move(reply));
  }

  const LeaseDriver::Host host_;
  const Roster* const roster_;
  const std::shared_ptr<LeaseRows> rows_;
  const std::shared_ptr<ServerWatch> servers_;
  lease::RowMachine machine_;
  std::optional<lease::StoredState> voter_state_;  // until it is erased
  bool had_list_;  // until this node has seen the database grant locks
  bool is_evicted_ = false;
  std::vector<std::string> without_setting_;  // at the last reply
  ViewCursor cursor_;                         // of `without_setting_`

  Mutex mutex_;
  std::optional<lease::RowReply> reply_ ABSL_GUARDED_BY(mutex_);
  std::string last_error_code_ ABSL_GUARDED_BY(mutex_);
  WorkerPool thread_{"sotto-lease-sql", 1};
};

}  // namespace

std::unique_ptr<LeaseEngine> MakeDatabaseEngine(const LeaseDriver::Host& host,
                                                const lease::StoredState& state,
                                                const Roster* roster,
                                                std::shared_ptr<LeaseRows> rows,
                                                std::shared_ptr<ServerWatch> servers) {
  return std::make_unique<DatabaseLeases>(host, state, roster, std::move(rows), std::move(servers));
}

}  // namespace sotto
