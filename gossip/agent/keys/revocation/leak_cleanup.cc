#include "gossip/agent/keys/revocation/leak_cleanup.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/base/status_macros.h"
#include "sotto/event.h"

namespace sotto {
namespace {

// Frames under the old key that are still in flight arrive within this time.
constexpr int64_t kInFlightWaitMs = 500;
// A node that keeps asking the members does so at least this often.
constexpr int64_t kRecentQueryMs = 5'000;

}  // namespace

absl::Status LeakCleanup::Begin(std::set<std::string> lock_out) {
  {
    const MutexLock lock(mutex_);
    SOTTO_RETURN_IF_ERROR(parts_.ledger.AddLeak(std::move(lock_out), parts_.env.UnixMs()));
    awaited_.clear();
  }
  parts_.scheduler.Wake(KeyWake::kNow);
  return parts_.ledger.Save();
}

absl::Status LeakCleanup::Destroy(const std::set<KeyId>& ids) {
  {
    const MutexLock lock(mutex_);
    parts_.ledger.Destroy(ids);
    is_informing_ = true;
  }
  parts_.scheduler.Wake(KeyWake::kNow);
  return parts_.ledger.Save();
}

absl::StatusOr<bool> LeakCleanup::RemoveDestroyed(const KeyRows& rows, KeyTable& table) {
  bool removed = false;
  for (const KeyRow& row : rows.keys) {
    if (row.state != KeyState::kRetired || parts_.ledger.Verdict(row.id) != KeyMark::kDestroyed)
      continue;
    SOTTO_RETURN_IF_ERROR(table.Remove({row.generation,
                                        {},
                                        absl::StrCat("destruction (", parts_.settings.node, ")"),
                                        {},
                                        /*is_forced=*/true}));
    parts_.env.Log({LogLevel::kInfo,
                    "key_removed",
                    {{"generation", absl::StrCat(row.generation)},
                     {"why", "an operator ordered the key destroyed"}}});
    removed = true;
  }
  return removed;
}

// Each member leaves out the evicted hosts itself. This node does not overrule it, because the
// member may have met a later host with the name, whose admission is not in the record.
std::set<std::string> LeakCleanup::DownAnywhere(const ClusterRows& rows) const {
  const std::vector<std::string> own = parts_.hosts.Down(rows);
  std::set<std::string> down = parts_.roster.Inherited();
  down.insert(own.begin(), own.end());
  const Roster::CensusRef census = parts_.roster.Get();
  for (const auto& [member, answer] : parts_.survey.Answers()) {
    for (const std::string& name : answer.claim.down) {
      const bool is_gone = census->gone.contains(name) && !IsRevoked(parts_.roster.FateOf(name));
      const bool is_settled =
          is_gone || census->live.contains(name) || name == parts_.settings.node;
      if (!is_settled) down.insert(name);
    }
  }
  return down;
}

// A member may have met a later process of the host, which had another database. A member without
// a row here cannot tell who uses this database.
std::set<std::string> LeakCleanup::InDatabase(const ClusterRows& rows) const {
  std::set<std::string> names = parts_.hosts.InDatabase(rows);
  for (const auto& [member, answer] : parts_.survey.Answers()) {
    if (rows.FindMember(member) == nullptr) continue;
    for (const std::string& name : answer.claim.down) {
      if (rows.FindMember(name) == nullptr) names.erase(name);
    }
  }
  return names;
}

std::set<std::string> LeakCleanup::WouldLockOut(const ClusterRows& rows) const {
  const std::set<std::string> in_database = InDatabase(rows);
  std::set<std::string> names = DownAnywhere(rows);
  std::erase_if(names, [&](const std::string& name) { return in_database.contains(name); });
  return names;
}

std::vector<std::string> LeakCleanup::Needing(const ClusterRows& rows) const {
  const KeyAnswers answers = parts_.survey.Answers();
  const auto is_safe = [&](const KeyRow* key) {
    return key != nullptr && key->state != KeyState::kRemoved &&
           parts_.ledger.Verdict(key->id) < KeyMark::kLeaked;
  };
  const auto has_moved = [&](const std::string& name) {
    if (const auto answer = answers.find(name); answer != answers.end()) {
      // `held` counts only what the member has stored.
      const KeyClaim& claim = answer->second.claim;
      return is_safe(rows.FindLive(claim.sealing_id)) && claim.held >= claim.sealing;
    }
    const KeyMember* row = rows.FindMember(name);
    return row != nullptr && row->sealing && is_safe(rows.Find(*row->sealing));
  };
  std::set<std::string> known = WouldLockOut(rows);
  for (const auto living = parts_.survey.Living(rows); const LivingMember& member : *living)
    known.insert(member.name);
  std::vector<std::string> names(known.begin(), known.end());
  const std::optional<std::set<std::string>> lock_out = parts_.ledger.LockOutConsent();
  std::erase_if(names, [&](const std::string& name) {
    if (name == parts_.settings.node) return is_safe(rows.active());
    return has_moved(name) || (lock_out && lock_out->contains(name));
  });
  return names;
}

std::vector<std::string> LeakCleanup::Unconfirmed(const ClusterRows& rows) const {
  const uint64_t digest = parts_.ledger.marks().LeakDigest();
  const uint64_t orders = parts_.ledger.labels().LeakDigest();
  const KeyAnswers answers = parts_.survey.Answers();
  const std::set<std::string> programs = parts_.sharing.Programs();
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  std::set<std::string_view> unable;
  for (const MemberInfo& member : view->members) {
    if (!HasRequiredCapabilities(member)) unable.insert(member.name);
  }
  std::set<std::string> asked;
  for (const auto living = parts_.survey.Living(rows); const LivingMember& member : *living)
    asked.insert(member.name);
  std::vector<std::string> down = parts_.hosts.Down(rows);
  // A member that has left and shares the database finds the order there if it returns.
  const std::set<std::string> left = parts_.roster.Get()->left;
  const std::set<std::string> in_database = InDatabase(rows);
  std::erase_if(down, [&](const std::string& name) {
    return left.contains(name) && in_database.contains(name);
  });
  {
    const MutexLock lock(mutex_);
    for (const std::string& name : down) {
      if (awaited_.contains(name)) asked.insert(name);
    }
  }
  std::vector<std::string> names;
  for (const std::string& name : asked) {
    if (unable.contains(name) || programs.contains(name)) continue;
    KeyClaim claim;
    if (name == parts_.settings.node) {
      parts_.ledger.Describe(&claim);
    } else if (const auto answer = answers.find(name); answer != answers.end()) {
      claim = answer->second.claim;
    }
    const bool lacks_orders = claim.orders_digest != orders;
    if (lacks_orders || claim.leak_digest != digest || claim.stale_keys != 0) names.push_back(name);
  }
  return names;
}

std::vector<std::string> LeakCleanup::Uninformed(const ClusterRows& rows) const {
  bool is_informing = false;
  {
    const MutexLock lock(mutex_);
    is_informing = is_informing_;
  }
  std::vector<std::string> names;
  if (is_informing) names = Unconfirmed(rows);
  const KeyLabels labels = parts_.ledger.labels();
  if (labels.leaks.size() == labels.OpenLeaks().size()) return names;
  std::set<std::string> all(names.begin(), names.end());
  for (std::string& name : MembersLackingCapabilities(*parts_.env.View()))
    all.insert(std::move(name));
  return {all.begin(), all.end()};
}

bool LeakCleanup::Finish(const KeyRows& rows, const ClusterRows* all) {
  const KeyRow* active = rows.active();
  if (active == nullptr) return false;
  // Both are read before the members' keys are judged, so a later order is not closed with them.
  const std::set<LeakId> open = parts_.ledger.labels().OpenLeaks();
  const std::set<KeyId> leaked = parts_.ledger.Leaked();
  const bool is_closed = open.empty() && leaked.empty();
  const bool is_ordered_here = parts_.ledger.LockOutConsent().has_value();
  {
    const MutexLock lock(mutex_);
    is_informing_ = is_informing_ || is_ordered_here;
    if (is_closed && !is_informing_) {
      timer_.Reset();
      return false;
    }
  }
  // The rotation driver replaces the key first.
  if (parts_.ledger.Verdict(rows.newest_usable()->id) >= KeyMark::kLeaked ||
      leaked.contains(active->id))
    return false;
  const int64_t lasted_ms = timer_.ElapsedMs(active->id, parts_.env.SteadyMs());
  if (is_closed) {
    if (all != nullptr) Inform(*all, lasted_ms);
    return true;
  }
  const size_t rank = RankAmong(*parts_.survey.Living(rows), parts_.settings.node);
  if (lasted_ms <
      (is_ordered_here ? MemberWaitMs(parts_.env, kInFlightWaitMs, 1) : TakeOverDelayMs(rank))) {
    parts_.scheduler.Wake(is_ordered_here ? KeyWake::kNotified : KeyWake::kHint);
    return false;
  }
  if (all != nullptr) OrderOrAsk(open, leaked, *all, is_ordered_here || rank == 0, lasted_ms);
  return true;
}

void LeakCleanup::OrderOrAsk(const std::set<LeakId>& open, const std::set<KeyId>& leaked,
                             const ClusterRows& rows, bool asks_often, int64_t lasted_ms) {
  KeyQuery query = parts_.survey.QueryFor(rows);
  query.waits_for = Needing(rows);
  if (!query.waits_for.empty()) {
    // A host that is down may stay down for long, so most members leave the asking to a few.
    const bool is_due = parts_.survey.SinceLastAsk() > (asks_often ? 0 : 600'000);
    // Without recent answers, the list also has members that already use the new key.
    if (parts_.survey.SinceLastAsk() > kRecentQueryMs) query.waits_for.clear();
    if (is_due) parts_.survey.AskPaced(query, lasted_ms);
    return;
  }
  Order(open, leaked, rows);
}

void LeakCleanup::Inform(const ClusterRows& rows, int64_t lasted_ms) {
  const std::vector<std::string> open = Unconfirmed(rows);
  const std::set<std::string> live = parts_.roster.Get()->live;
  const auto is_live = [&](const std::string& name) { return live.contains(name); };
  if (std::any_of(open.begin(), open.end(), is_live)) {
    parts_.survey.AskPaced(parts_.survey.QueryFor(rows), lasted_ms);
  }
  const MutexLock lock(mutex_);
  // An operator may have reported another leak meanwhile.
  if (parts_.ledger.HasLeak()) return;
  std::erase_if(awaited_, [&](const std::string& name) {
    return !std::binary_search(open.begin(), open.end(), name);
  });
  is_informing_ = !open.empty();
}

void LeakCleanup::Order(const std::set<LeakId>& open, const std::set<KeyId>& leaked,
                        const ClusterRows& rows) {
  std::set<std::string> known = parts_.roster.Get()->live;
  const std::set<std::string> in_database = InDatabase(rows);
  for (std::string& name : parts_.hosts.Down(rows)) {
    // A host that shares the database server finds the order there when it returns.
    if (!in_database.contains(name)) known.insert(std::move(name));
  }
  std::set<KeyId> destroyed;
  {
    const MutexLock lock(mutex_);
    const std::optional<std::set<std::string>> lock_out = parts_.ledger.LockOutConsent();
    parts_.ledger.Destroy(leaked);
    parts_.ledger.CloseLeaks(open);
    // The ledger keeps a key that is newer than the one in use. A later step tries again.
    destroyed = leaked;
    for (const KeyId id : parts_.ledger.Leaked()) destroyed.erase(id);
    if (destroyed.empty() && open.empty()) return;
    std::erase_if(known, [&](const auto& name) { return lock_out && lock_out->contains(name); });
    awaited_ = std::move(known);
    is_informing_ = true;
    parts_.env.Log({LogLevel::kWarn,
                    "leaked_keys_destroyed",
                    {{"keys", absl::StrCat(destroyed.size())},
                     {"locked_out", lock_out ? absl::StrJoin(*lock_out, ",") : ""}}});
  }
  for (const KeyId id : destroyed) {
    if (rows.FindLive(id) != nullptr) parts_.survey.NoteRemoved(id);
  }
  parts_.scheduler.Wake(KeyWake::kNow);
}

}  // namespace sotto
