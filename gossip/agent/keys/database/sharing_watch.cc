#include "gossip/agent/keys/database/sharing_watch.h"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <ranges>
#include <utility>

#include "gossip/agent/hosts/name_cursor.h"
#include "sotto/endpoint_text.h"
#include "sotto/event.h"
#include "sotto/options.h"
#include "store/cluster_key.h"

namespace sotto {
namespace {

// A member writes its row every minute, and at its looks alone.
constexpr int64_t kRowFreshMs = 180'000;
constexpr size_t kNamesMax = ProtocolOptions().members_max;
// Every node of a cluster may ask after the same member. Who has not answered is asked again soon,
// and then ever more rarely.
constexpr int64_t kAskAgainMs = 600'000;
constexpr int64_t kAskAgainFirstMs = 1'000;

// On loopback, or at an address of this machine's interfaces: there a store is shared as a rule.
bool IsElsewhere(const MemberInfo& member) {
  return std::any_of(member.claims->addresses.begin(), member.claims->addresses.end(),
                     [](const Endpoint& at) { return IsOutsideThisMachine(ToString(at), {}); });
}

// Until a member is met, the names on disk are all that says that this store is not shared.
bool NoLongerCounts(const Roster::CensusRef& census, const std::string& name) {
  return census != nullptr &&
         (census->gone.contains(name) || (census->has_met_member && !census->Knows(name)));
}

// Rows of others: they share this store, or it is a copy of theirs.
bool HasOthers(const KeyRows& rows, const NodeView& view,
               const std::function<bool(const std::string&)>& counts) {
  const MemberInfo* self = SelfIn(view);
  return std::ranges::any_of(rows.seen_members(), [&](const KeyMember& row) {
    return self != nullptr && row.name != self->name && counts(row.name);
  });
}

bool WritesNoRow(const SeenMember& member) {
  return member.row == RowSays::kNone || member.row == RowSays::kStale;
}

}  // namespace

bool IsOwnAddress(const std::string& contact, const NodeView& view) {
  std::string text = contact;
  if (text.starts_with("localhost:")) text.replace(0, 9, "127.0.0.1");
  const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(text);
  if (!endpoint.ok()) return false;
  const auto is_it = [&](const Endpoint& own) {
    if (own == *endpoint) return true;
    return IsWildcard(own) && own.port == endpoint->port && !IsOutsideThisMachine(text, {});
  };
  return std::any_of(view.bound.begin(), view.bound.end(), is_it) ||
         std::any_of(view.advertised.begin(), view.advertised.end(), is_it);
}

SharingWatch::SharingWatch(Options options)
    : options_(std::move(options)), apart_(is_kept() ? options_.state_dir : std::string()) {
  if (is_file()) known_.insert(options_.known.begin(), options_.known.end());
  mode_ = DatabaseModeOf(options_.kind, !apart_.names().empty());
}

bool SharingWatch::IsFresh(const KeyMember& row, int64_t now_ms) const {
  return std::abs(now_ms - row.last_seen_ms) <= kRowFreshMs + 2 * options_.poll.count();
}

RowSays SharingWatch::Judge(const MemberInfo& member, const KeyMember* row, int64_t now_ms) const {
  if (row == nullptr) return RowSays::kNone;
  const bool has_moved = first_rows_.HasMoved(*row);
  // Who has written into a server may be cut off from it since.
  if (options_.kind == DatabaseKind::kLocalServer && has_moved) return RowSays::kShared;
  if (!IsFresh(*row, now_ms)) return RowSays::kStale;
  return has_moved || !IsElsewhere(member) ? RowSays::kShared : RowSays::kUnsure;
}

// A member whose row was not read keeps its last result. Without one, it is left out.
std::vector<SeenMember> SharingWatch::JudgeMembers(const NodeView& view, const KeyRows& rows,
                                                   int64_t now_ms) {
  std::map<std::string, LastRead> before = std::exchange(last_reads_, {});
  std::vector<SeenMember> seen;
  seen.reserve(view.members.size());
  for (const MemberInfo& member : view.members) {
    if (member.is_self) continue;
    const auto last = before.extract(member.name);
    const std::optional<const KeyMember*> row = rows.LookUpMember(member.name);
    if (!row.has_value() && last.empty()) continue;
    const LastRead read =
        row.has_value() ? LastRead{member.incarnation.boot_number(), Judge(member, *row, now_ms)}
                        : last.mapped();
    seen.push_back({member.name, member.state, read.row});
    if (is_file() && read.row == RowSays::kNone) continue;
    last_reads_.emplace_hint(last_reads_.end(), member.name, read);
  }
  // Pages do not show that a row was deleted.
  if (!rows.has_all_members()) {
    for (const auto& [name, read] : before) first_rows_.Forget(name);
  }
  return seen;
}

SharingWatch::WantedRows SharingWatch::Wanted(const NodeView& view) const {
  WantedRows wanted;
  if (!is_kept()) return wanted;
  const MutexLock lock(mutex_);
  NameCursor reads(last_reads_);
  for (const MemberInfo& member : view.members) {
    if (member.is_self) continue;
    const auto last = reads.Find(member.name);
    if (last == last_reads_.end() || last->second.boot != member.incarnation.boot_number()) {
      wanted.unread.push_back(member.name);
    } else if (IsLiving(member.state) && WritesNoRow({{}, member.state, last->second.row})) {
      wanted.doubtful.push_back(member.name);
    }
  }
  std::ranges::sort(wanted.doubtful);
  return wanted;
}

// Whether apart_ follows it. On a server members without a row may be programs, or have lost their
// way to it, or have left it.
bool SharingWatch::Counts(const SeenMember& member) const {
  return is_file() || member.state == MemberState::kForgotten || !WritesNoRow(member) ||
         (IsLiving(member.state) && readers_.contains(member.name));
}

// Lists the members for which only an answer shows whether a new key would reach them.
void SharingWatch::UpdateToAsk(const std::vector<SeenMember>& seen) {
  std::map<std::string, NextAsk> before = std::exchange(to_ask_, {});
  NameCursor takers(takers_);
  NameCursor listed(before);
  for (const SeenMember& member : seen) {
    if (!IsLiving(member.state) || programs_.contains(member.name)) continue;
    const bool is_known =
        is_file() ? member.row == RowSays::kShared || takers.Contains(member.name) : Counts(member);
    if (is_known) continue;
    if (const auto entry = listed.Find(member.name); entry != before.end()) {
      to_ask_.insert(to_ask_.end(), before.extract(entry));
    } else {
      to_ask_.try_emplace(to_ask_.end(), member.name);
    }
  }
}

// A member that restarted may have been upgraded, so its last answer no longer counts.
void SharingWatch::NoteBoots(const NodeView& view) {
  presumed_takers_.clear();
  NameCursor answers(answered_);
  for (const MemberInfo& member : view.members) {
    if (member.is_self) continue;
    if (const auto answered = answers.Find(member.name); answered != answered_.end()) {
      const uint32_t boot = member.incarnation.boot_number();
      answered->second = answered->second.value_or(boot);
      if (answered->second == boot) continue;
      answered_.erase(answered);
      programs_.erase(member.name);
      to_ask_.erase(member.name);
    }
    if (is_file() && IsLiving(member.state)) presumed_takers_.push_back(member.name);
  }
}

// Whether a row that was read says something else than at the last read.
bool SharingWatch::HasNewJudgement(const NodeView& view, const KeyRows& rows,
                                   int64_t now_ms) const {
  const auto differs = [&](const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const MemberInfo* member = view.Find(name);
    const std::optional<const KeyMember*> row = rows.LookUpMember(name);
    if (member == nullptr || member->is_self || !row.has_value()) return false;
    const RowSays says = Judge(*member, *row, now_ms);
    const auto last = last_reads_.find(name);
    if (last == last_reads_.end()) return !is_file() || says != RowSays::kNone;
    return last->second.row != says || last->second.boot != member->incarnation.boot_number();
  };
  if (std::ranges::any_of(rows.seen_members(), differs, &KeyMember::name)) return true;
  if (!rows.has_all_members()) return std::ranges::any_of(rows.asked_names(), differs);
  if (is_file()) return std::ranges::any_of(std::views::keys(last_reads_), differs);
  return std::ranges::any_of(view.members, differs, &MemberInfo::name);
}

absl::Status SharingWatch::Note(const NodeView& view, const KeyRows& rows, int64_t now_ms,
                                const Roster::CensusRef& census) {
  if (!is_kept()) return absl::OkStatus();
  const MutexLock lock(mutex_);
  first_rows_.Note(rows);
  const auto counts = [&](const std::string& name) { return !NoLongerCounts(census, name); };
  has_other_rows_ = HasOthers(rows, view, counts) || (has_other_rows_ && !rows.has_all_members());
  has_contacts_ =
      std::ranges::any_of(options_.known, counts) || has_other_rows_ ||
      std::any_of(view.contacts.begin(), view.contacts.end(), [&](const auto& contact) {
        return contact.configured && !contact.is_self && !IsOwnAddress(contact.address, view);
      });
  if (cursor_.IsAt(view) && census == census_ && known_.empty() &&
      !HasNewJudgement(view, rows, now_ms)) {
    return absl::OkStatus();
  }
  cursor_.Advance(view);
  census_ = census;
  absl::Status status = NoteMembers(view, rows, now_ms);
  if (!status.ok()) cursor_.Reset();
  return status;
}

// A second call with the same inputs changes nothing, so Note may skip it.
absl::Status SharingWatch::NoteMembers(const NodeView& view, const KeyRows& rows, int64_t now_ms) {
  const auto is_gone = std::bind_front(NoLongerCounts, census_);
  std::set<std::string> apart = apart_.names();
  for (auto* names : {&apart, &programs_, &readers_, &takers_}) std::erase_if(*names, is_gone);
  std::erase_if(answered_, [&](const auto& member) { return is_gone(member.first); });
  NoteBoots(view);
  std::vector<SeenMember> seen = JudgeMembers(view, rows, now_ms);
  // Whoever is in the list was learned from others since this start.
  reached_ = reached_ || !seen.empty();
  for (const SeenMember& member : seen) known_.erase(member.name);
  for (const std::string& name : std::exchange(known_, {})) {
    if (const std::optional<const KeyMember*> row = rows.LookUpMember(name); row.has_value()) {
      seen.push_back(
          {name, MemberState::kDead, *row != nullptr ? RowSays::kStale : RowSays::kNone});
    } else {
      known_.insert(name);
    }
  }
  std::erase_if(seen, [&](const SeenMember& member) { return is_gone(member.name); });
  // On a server nobody waits for who has gone.
  unsure_ = StillUnsure(is_file() ? unsure_ : std::set<std::string>(), seen);
  UpdateToAsk(seen);
  std::erase_if(seen, [&](const SeenMember& member)
                          ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return !Counts(member); });
  absl::Status status = apart_.Set(StillApart(std::move(apart), seen));
  mode_ = DatabaseModeOf(options_.kind, !apart_.names().empty());
  return status;
}

bool SharingWatch::WantsAnswers(int64_t now_ms) {
  const MutexLock lock(mutex_);
  bool wants = false;
  for (auto& [name, next] : to_ask_) {
    if (now_ms < next.at_ms) continue;
    next.pause_ms = std::clamp(next.pause_ms * 2, kAskAgainFirstMs, kAskAgainMs);
    next.at_ms = now_ms + next.pause_ms;
    wants = true;
  }
  return wants;
}

void SharingWatch::NoteAnswer(const std::string& name, const KeyClaim* claim) {
  const MutexLock lock(mutex_);
  cursor_.Reset();
  if (const auto asked = to_ask_.find(name); asked != to_ask_.end()) {
    asked->second.at_ms += kAskAgainMs;
  }
  const auto set = [&name](std::set<std::string>* names, bool is_in) {
    if (!is_in) {
      names->erase(name);
    } else if (names->size() < kNamesMax) {
      names->insert(name);
    }
  };
  if (answered_.size() < kNamesMax) answered_.try_emplace(name);
  set(&programs_, claim == nullptr);
  set(&readers_, claim != nullptr && claim->trouble.empty());
  set(&takers_, claim != nullptr && claim->takes_keys);
}

void SharingWatch::NoteProbed(const std::string& name) {
  if (!is_kept()) return;
  const MutexLock lock(mutex_);
  first_rows_.MarkMoved(name);
}

bool SharingWatch::MayRecord(const KeyMember& row) const {
  const MutexLock lock(mutex_);
  if (apart_.names().contains(row.name) || unsure_.contains(row.name)) return false;
  return options_.kind != DatabaseKind::kLocalServer || first_rows_.HasMoved(row);
}

bool SharingWatch::Forget(std::string_view name) {
  const MutexLock lock(mutex_);
  cursor_.Reset();
  unsure_.erase(std::string(name));
  std::set<std::string> names = apart_.names();
  const bool was_apart = names.erase(std::string(name)) > 0;
  // Where the disk refuses, the next look tries again.
  if (was_apart) apart_.Set(std::move(names)).IgnoreError();
  return was_apart;
}

StoreSharing SharingWatch::Get() const {
  const MutexLock lock(mutex_);
  StoreSharing sharing{options_.kind, has_contacts_, reached_, apart_.names(),
                       unsure_,       programs_,     takers_};
  for (const std::string& name : presumed_takers_) {
    if (!answered_.contains(name)) sharing.takers.insert(sharing.takers.end(), name);
  }
  return sharing;
}

std::set<std::string> SharingWatch::Apart() const {
  const MutexLock lock(mutex_);
  return apart_.names();
}

std::set<std::string> SharingWatch::Programs() const {
  const MutexLock lock(mutex_);
  return programs_;
}

bool SharingWatch::AwaitsContacts() const {
  const MutexLock lock(mutex_);
  return has_contacts_ && !reached_;
}

absl::Status SharingWatch::damage() const {
  const MutexLock lock(mutex_);
  return apart_.damage();
}

bool SharingWatch::HasUnsure() const {
  const MutexLock lock(mutex_);
  return !unsure_.empty();
}

bool SharingWatch::IsApart(const std::string& name) const {
  const MutexLock lock(mutex_);
  return apart_.names().contains(name);
}

StoreSharing SharingWatch::GetForOrder() const {
  StoreSharing sharing = Get();
  if (!is_file()) sharing.unsure.clear();
  return sharing;
}

}  // namespace sotto
