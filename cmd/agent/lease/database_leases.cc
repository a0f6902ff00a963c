#include "cmd/agent/lease/database_leases.h"

#include <algorithm>
#include <set>
#include <vector>

#include "cmd/agent/hosts/roster.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/node.h"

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

// The members that might vote, or take their locks from another database. `rows` has the names of
// those that use this one.
std::vector<std::string> AwaitedByLockGate(const NodeView& view, const Roster& roster,
                                           const std::set<std::string>& rows) {
  const Roster::Census census = roster.Get();
  std::set<std::string> names = rows;
  names.insert(census.live.begin(), census.live.end());
  names.insert(census.dead.begin(), census.dead.end());
  for (const std::string& name : roster.Awaited()) names.insert(name);
  std::erase_if(names, [&](const std::string& name) {
    // A replica counts as gone once gossip calls it dead, but its row shows that it may still run.
    const bool is_gone = census.gone.contains(name) && !rows.contains(name);
    return is_gone || census.left.contains(name) || roster.IsEvicted(name);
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

lease::RowReply FailedRowReply(const absl::Status& status) {
  return {.error = std::string(status.message()) + " (" + ErrorCode(status) + ")"};
}

}  // namespace

DatabaseLeases::DatabaseLeases(Options options)
    : options_(std::move(options)),
      machine_(options_.host.name, HighestVoterToken(options_.state), options_.host.seed),
      had_list_(options_.state.list.exists()) {}

void DatabaseLeases::Stop() {
  thread_.Join();
  options_.rows->Disconnect();
}

// ---- the database's thread ----------------------------------------------------------------------

absl::StatusOr<lease::RowSnapshot> DatabaseLeases::Read(const lease::RowRead& read) {
  SOTTO_ASSIGN_OR_RETURN(lease::RowSnapshot snapshot, options_.rows->Read(read));
  const std::shared_ptr<const NodeView> view = options_.host.view();
  snapshot.may_have_voters = std::ranges::any_of(view->members, [](const MemberInfo& member) {
    return IsLiving(member.state) && !HasDatabaseLocks(member);
  });
  if (!read.checks_members) return snapshot;
  SOTTO_ASSIGN_OR_RETURN(const std::set<std::string> rows, options_.rows->ReadMembers());
  snapshot.awaited = AwaitedByLockGate(*view, *options_.roster, rows);
  return snapshot;
}

lease::RowReply DatabaseLeases::Execute(const lease::RowRequest& request, bool is_evicted) {
  if (is_evicted) {
    options_.rows->Disconnect();
    return {.error = "this node was evicted"};
  }
  if (const auto* write = std::get_if<lease::RowWrite>(&request)) {
    const absl::StatusOr<bool> is_applied = options_.rows->Write(*write);
    if (is_applied.ok()) return {.is_applied = *is_applied};
    return FailedRowReply(is_applied.status());
  }
  absl::StatusOr<lease::RowSnapshot> snapshot = Read(std::get<lease::RowRead>(request));
  if (snapshot.ok()) return {.snapshot = *std::move(snapshot)};
  return FailedRowReply(snapshot.status());
}

void DatabaseLeases::Deliver(lease::RowReply reply) {
  {
    const MutexLock lock(mutex_);
    reply_ = std::move(reply);
  }
  options_.host.wake();
}

// ---- the driver's thread ------------------------------------------------------------------------

void DatabaseLeases::Begin(Instant now, std::optional<GroupRule> own_rule, bool is_evicted) {
  machine_.At(now).set_own_rule(std::move(own_rule));
  is_evicted_ = is_evicted;
}

// A node that later runs without the setting then demands a reset, and never votes under this list.
void DatabaseLeases::EraseVoterList() {
  const lease::RowObserver& observer = machine_.observer();
  const auto& awaited = observer.last().awaited;
  if (observer.is_open()) had_list_ = false;
  if (!observer.is_open() && (!awaited || !awaited->empty())) return;
  if (std::exchange(has_erased_list_, true)) return;
  const lease::StoredState& old = options_.state;
  options_.host.store({.floor = HighestVoterToken(old),
                       .min_generation = std::max(old.min_generation, old.list.rank.generation),
                       .had_voters = true,
                       .handle_key = old.handle_key});
}

std::optional<lease::RowReply> DatabaseLeases::TakeReply() {
  const MutexLock lock(mutex_);
  return std::exchange(reply_, std::nullopt);
}

LeaseEngine::Output DatabaseLeases::Run() {
  std::optional<lease::RowReply> reply = TakeReply();
  // The clock is read after the reply was taken, so no wait starts before its row was written.
  machine_.At(options_.host.now());
  if (reply) {
    reply->snapshot.may_have_voters |= had_list_;
    machine_.OnReply(*std::move(reply));
    EraseVoterList();
  }
  lease::RowMachine::Output output = machine_.Run();
  if (output.request && !thread_.Post([this, request = *output.request, is_evicted = is_evicted_] {
        Deliver(Execute(request, is_evicted));
      })) {
    Deliver({.error = "could not start a thread"});
  }
  for (lease::Result& result : output.results) result.is_from_database = true;
  // The driver's thread would end at a wake-up of "never".
  const Instant wake = std::min(output.wake, options_.host.now() + Duration::Seconds(5));
  return {std::move(output.results), std::move(output.changes), wake};
}

LeaseEngine::Health DatabaseLeases::health() {
  Health out{.is_database = true, .problem = machine_.Problem()};
  if (out.problem.empty()) out.held = machine_.observer().HeldLeases();
  out.is_releasing = machine_.is_releasing();
  return out;
}

}  // namespace sotto
