#include "gossip/agent/keys/rotation/rotation_plan.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/keys/unmet.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr int64_t kDayMs = 86'400'000;
// So long a key that nobody should need any more may wait for the members' word, before it is worth
// one of ours.
constexpr int64_t kRemovalPatienceMs = 60'000;
// So long a new key may take to reach every living member before it is worth a word.
constexpr int64_t kSpreadPatienceMs = 60'000;

absl::Status Blocked(std::string_view code, const std::string& message) {
  return CodedError(absl::StatusCode::kFailedPrecondition, code, message);
}

bool IsInOrder(const KeyRows& rows) {
  return rows.active() != nullptr && rows.malformed.empty() && rows.moved_to.empty();
}

// The oldest RETIRED key whose time is over; null if none.
const KeyRow* Overdue(const KeyRows& rows, int64_t now_ms) {
  for (const KeyRow& key : rows.keys) {
    if (key.state == KeyState::kRetired && key.retire_at_ms <= now_ms) return &key;
  }
  return nullptr;
}

std::set<std::string_view> LiveNames(const std::vector<LivingMember>& living) {
  std::set<std::string_view> names;
  for (const LivingMember& member : living) names.insert(names.end(), member.name);
  return names;
}

// "gw-2, gw-3 do not use this store …", a phrase for each kind of member; empty: nobody is in the
// way.
std::string ApartText(const std::vector<std::string>& here,
                      const std::vector<std::string>& programs) {
  std::vector<std::string> phrases;
  const auto add = [&phrases](const std::vector<std::string>& names, const char* one,
                              const char* many) {
    if (names.empty()) return;
    phrases.push_back(absl::StrCat(absl::StrJoin(names, ", "), names.size() == 1 ? one : many));
  };
  add(here,
      " does not use this store and cannot receive keys from members. Upgrade it, or give it the "
      "key with `sotto keys import`",
      " do not use this store and cannot receive keys from members. Upgrade them, or give them the "
      "key with `sotto keys import`");
  add(programs,
      " is a program that embeds sotto and keeps the key that it started with. Run `sotto keys "
      "rotate --skip NAME`, then restart it",
      " are programs that embed sotto and keep the key that they started with. Run `sotto keys "
      "rotate --skip NAME` for them, then restart them");
  return absl::StrJoin(phrases, "; ");
}

// A host that is down needs no old key from a shared table: it reads the new one when it returns.
bool MayMakeRoom(const ClusterRows& rows, const std::vector<LivingMember>& living, int64_t now_ms) {
  const auto oldest = std::ranges::find(rows.keys, KeyState::kRetired, &KeyRow::state);
  if (oldest == rows.keys.end()) return rows.next() != nullptr;
  const std::vector<std::string> needing = NeededBy(rows, oldest->generation);
  const std::set<std::string_view> live = LiveNames(living);
  return oldest->retire_at_ms <= now_ms &&
         std::none_of(needing.begin(), needing.end(),
                      [&](const std::string& name) { return live.contains(name); });
}

RotationPlan PlanPreparation(const ClusterRows& rows, const std::vector<LivingMember>& living,
                             const StoreSharing& sharing, int64_t now_ms, std::string why) {
  // A store of one's own makes room by itself.
  const bool has_room = CheckRoom(rows).ok() || sharing.mode() == DatabaseMode::kSeparate ||
                        MayMakeRoom(rows, living, now_ms);
  const absl::Status room = has_room ? absl::OkStatus() : FindSpareKey(rows, living).status();
  if (room.ok()) return {.step = RotationStep::kPrepare, .why = std::move(why)};
  return {.blocked = WithContext(room, absl::StrCat("a rotation is due (", why, ")"))};
}

std::string ForgetCommandFor(const std::vector<std::string>& names) {
  return absl::StrCat("`sotto forget ", names.size() == 1 ? names.front() : "NAME", "`");
}

// Advice about the hosts in `names` that are down. Empty if all are live.
std::string DownHostsAdvice(std::vector<std::string> names,
                            const std::set<std::string_view>& live) {
  std::erase_if(names, [&](const std::string& name) { return live.contains(name); });
  if (names.empty()) return "";
  return absl::StrCat(". The key stays until each host that is down returns, is forgotten (",
                      ForgetCommandFor(names), ") or expires");
}

}  // namespace

RotationPlan PlanActivation(const ClusterRows& rows, const std::vector<LivingMember>& living,
                            int64_t now_ms, const StoreSharing& sharing) {
  RotationPlan plan;
  if (!IsInOrder(rows)) return plan;
  plan.blocked = CheckShared(rows, living, sharing);
  if (!plan.blocked.ok()) return plan;
  const KeyRow& next = *rows.next();
  plan.waits_for = Lacking(rows, living, next.generation);
  if (!plan.waits_for.empty()) {
    if (now_ms - next.created_ms > kSpreadPatienceMs) {
      plan.blocked = Blocked(
          codes::kKeySpreadStalled,
          absl::StrCat("the new key (generation ", next.generation, ") is not confirmed by ",
                       NameList(plan.waits_for), ". See the NOTE column of `sotto keys status`"));
    }
    return plan;
  }
  return {.step = RotationStep::kActivate, .generation = next.generation, .why = next.actor};
}

RotationPlan PlanReplacement(const ClusterRows& rows, const std::vector<LivingMember>& living,
                             const StoreSharing& sharing, const std::vector<std::string>& skip,
                             std::string why) {
  absl::Status blocked = CheckNotMoved(rows);
  blocked.Update(CheckWellFormed(rows));
  blocked.Update(CheckShared(rows, living, sharing, skip));
  if (!blocked.ok()) return {.blocked = std::move(blocked)};
  return {.step = RotationStep::kPrepare, .why = std::move(why)};
}

bool IsIdle(const KeyRows& rows, const RotationSettings& settings, int64_t now_ms) {
  return rows.next() == nullptr && !HasExpiredKey(rows, now_ms) &&
         !IsRotationDue(rows, settings, now_ms);
}

bool HasExpiredKey(const KeyRows& rows, int64_t now_ms) { return Overdue(rows, now_ms) != nullptr; }

bool IsRotationDue(const KeyRows& rows, const RotationSettings& settings, int64_t now_ms) {
  const int64_t due_ms = NextRotationAt(rows, settings);
  return due_ms != 0 && due_ms <= now_ms;
}

bool IsLongOverdue(const KeyRows& rows, const RotationSettings& settings, int64_t now_ms) {
  const int64_t due_ms = NextRotationAt(rows, settings);
  return due_ms != 0 && due_ms + settings.interval_ms / 4 <= now_ms;
}

std::vector<std::string> NotSharing(const ClusterRows& rows,
                                    const std::vector<LivingMember>& living) {
  std::vector<std::string> names;
  for (const LivingMember& member : living) {
    if (rows.FindMember(member.name) == nullptr) names.push_back(member.name);
  }
  return names;
}

absl::Status CheckShared(const ClusterRows& rows, const std::vector<LivingMember>& living,
                         const StoreSharing& sharing, const std::vector<std::string>& skip) {
  std::set<std::string> apart = sharing.apart;
  for (std::string& name : NotSharing(rows, living)) apart.insert(std::move(name));
  const std::set<std::string_view> live = LiveNames(living);
  std::vector<std::string> here;
  std::vector<std::string> programs;
  for (const std::string& name : apart) {
    if (sharing.takers.contains(name) || !live.contains(name)) continue;
    if (!sharing.programs.contains(name)) {
      here.push_back(name);
    } else if (!absl::c_linear_search(skip, name)) {
      programs.push_back(name);
    }
  }
  if (const std::string text = ApartText(here, programs); !text.empty()) {
    return Blocked(codes::kStoreNotShared, text);
  }
  std::vector<std::string> unsure;
  for (const std::string& name : sharing.unsure) {
    if (!sharing.takers.contains(name)) unsure.push_back(name);
  }
  if (unsure.empty()) return absl::OkStatus();
  const bool is_one = unsure.size() == 1;
  return Blocked(
      codes::kPeersNotReached,
      absl::StrCat(absl::StrJoin(unsure, ", "), is_one ? " has" : " have",
                   " not written to this store since this node started. The store may be "
                   "a copy, so a new key might not reach ",
                   is_one ? "it" : "them", ". Try again in a minute"));
}

absl::Status CheckCompany(const StoreSharing& sharing) {
  if (sharing.mode() == DatabaseMode::kShared) return absl::OkStatus();
  if (sharing.has_contacts && !sharing.reached) {
    return Blocked(codes::kPeersNotReached,
                   "scheduled key rotation is paused until this node reaches another member");
  }
  if (sharing.living * 2 > sharing.known) return absl::OkStatus();
  const std::vector<std::string> dead(sharing.dead.begin(), sharing.dead.end());
  return Blocked(
      codes::kPeersNotReached,
      absl::StrCat("scheduled key rotation is delayed, because only ", sharing.living, " of ",
                   sharing.known,
                   " known members are live and this node may be partitioned. Run `sotto "
                   "keys rotate` to rotate now, or ",
                   ForgetCommandFor(dead), " for a host that will not return",
                   dead.empty() ? "" : ". Not reachable: ", NameList(dead)));
}

absl::Status CheckOwnTable(const KeyRows& rows, const RotationSettings& settings) {
  if (settings.is_sole_reader || rows.foreign_row.empty() ||
      rows.row.starts_with(ClusterKeyRowOf("")))
    return absl::OkStatus();
  return Blocked(
      codes::kSystemsShared,
      absl::StrCat(
          "scheduled key rotation is off, because another program also uses the "
          "table Systems (it has the row ",
          rows.foreign_row, ") and may read the key in ", rows.row,
          ". Restart that program after each manual rotation. If only sotto reads the key, "
          "set store.sole_reader"));
}

absl::Status CheckOtherTables(const std::vector<std::string>& hosts) {
  if (hosts.empty()) return absl::OkStatus();
  return Blocked(
      codes::kSystemsShared,
      absl::StrCat(
          "scheduled key rotation is off, because another program also uses the table Systems of ",
          NameList(hosts),
          " and may read the key there. Restart that program after each manual rotation. If only "
          "sotto reads the key, set store.sole_reader there"));
}

absl::Status CheckSupported(const std::vector<std::string>& members) {
  if (members.empty()) return absl::OkStatus();
  return Blocked(codes::kStoreNotShared,
                 absl::StrCat("scheduled key rotation is paused, because a new key could lock out "
                              "members of an unsupported release. Upgrade ",
                              NameList(members)));
}

void FirstRows::Note(const KeyRows& rows) {
  std::erase_if(seen_ms_, [&](const auto& first) {
    const std::optional<const KeyMember*> row = rows.LookUpMember(first.first);
    return row.has_value() && *row == nullptr;
  });
  for (const KeyMember& row : rows.seen_members()) seen_ms_.try_emplace(row.name, row.last_seen_ms);
}

bool FirstRows::HasMoved(const KeyMember& row) const {
  const auto first = seen_ms_.find(row.name);
  return first != seen_ms_.end() && row.last_seen_ms > first->second;
}

std::set<std::string> StillApart(std::set<std::string> apart, const std::vector<SeenMember>& seen) {
  auto next = apart.begin();  // a hint, because `seen` is mostly sorted
  for (const SeenMember& member : seen) {
    const bool is_living = IsLiving(member.state);
    const bool has_no_row = member.row == RowSays::kNone;
    if (member.state == MemberState::kForgotten || (is_living && member.row == RowSays::kShared)) {
      if (apart.erase(member.name) > 0) next = apart.end();
    } else if ((is_living && (has_no_row || member.row == RowSays::kStale)) ||
               (member.state == MemberState::kDead && has_no_row)) {
      next = std::next(apart.insert(next, member.name));
    }
  }
  return apart;
}

std::set<std::string> StillUnsure(const std::set<std::string>& unsure,
                                  const std::vector<SeenMember>& seen) {
  std::set<std::string> out;
  for (const SeenMember& member : seen) {
    if (member.state == MemberState::kForgotten) continue;
    const bool is_living = IsLiving(member.state);
    const bool is_unsure =
        member.row == RowSays::kUnsure || (member.row == RowSays::kStale && !is_living);
    if (is_unsure && (is_living || unsure.contains(member.name))) out.insert(member.name);
  }
  return out;
}

std::vector<std::string> Lacking(const ClusterRows& rows, const std::vector<LivingMember>& living,
                                 uint64_t generation) {
  std::vector<std::string> names;
  for (const LivingMember& member : living) {
    const KeyMember* row = rows.FindMember(member.name);
    const uint64_t recorded = row == nullptr ? 0 : row->held.value_or(0);
    if (std::max(recorded, member.held.value_or(0)) < generation) names.push_back(member.name);
  }
  return names;
}

bool IsDueToFollow(const ClusterRows& rows, const std::vector<LivingMember>& living, KeyId heard,
                   int64_t heard_for_ms) {
  const KeyRow* next = rows.FindUpcoming(heard);
  if (next == nullptr) return false;
  return heard_for_ms >= kFollowPatienceMs || Lacking(rows, living, next->generation).empty();
}

int64_t NextRotationAt(const KeyRows& rows, const RotationSettings& settings) {
  const KeyRow* active = rows.active();
  if (settings.interval_ms <= 0 || active == nullptr) return 0;
  // From the key's id, which is random: many clusters of one database do not rotate at once.
  const int64_t jitter = settings.interval_ms / 10 / 1'000 * (active->id.value % 1'000);
  return active->activated_ms + settings.interval_ms + jitter;
}

absl::StatusOr<const KeyRow*> FindSpareKey(const ClusterRows& rows,
                                           const std::vector<LivingMember>& living) {
  const auto oldest = std::ranges::find(rows.keys, KeyState::kRetired, &KeyRow::state);
  if (oldest == rows.keys.end() || !NeededBy(rows, oldest->generation).empty())
    return CheckRoom(rows);
  std::vector<std::string> names;
  for (const LivingMember& member : living) {
    if (rows.FindMember(member.name) == nullptr && member.sealing.value_or(0) <= oldest->generation)
      names.push_back(member.name);
  }
  if (names.empty()) return &*oldest;
  return CodedError(
      absl::StatusCode::kResourceExhausted, codes::kKeyRingFull,
      absl::StrCat("the key ring is full, and ", NameList(names),
                   " may still encrypt with the oldest key (generation ", oldest->generation,
                   "). Stop ", names.size() == 1 ? "that member" : "those members",
                   " during the rotation, or remove the key with `sotto keys remove`"));
}

RotationPlan PlanRemoval(const ClusterRows& rows, const std::vector<LivingMember>& living,
                         int64_t now_ms, const StoreSharing& sharing) {
  RotationPlan plan;
  const KeyRow* overdue = IsInOrder(rows) ? Overdue(rows, now_ms) : nullptr;
  if (overdue == nullptr) return plan;
  std::vector<std::string> names = NeededBy(rows, overdue->generation);
  // The row of a read-only member changes only when another member records its answer.
  const std::set<std::string_view> live = LiveNames(living);
  plan.asks =
      std::ranges::any_of(names, [&](const std::string& name) { return live.contains(name); });
  for (const LivingMember& member : living) {
    // One that manages its keys itself never says it: it is restarted after a change.
    if (rows.FindMember(member.name) != nullptr || sharing.programs.contains(member.name)) continue;
    if (member.sealing.value_or(0) > overdue->generation) continue;
    names.push_back(member.name);
    plan.asks = true;
  }
  if (names.empty()) {
    plan.step = RotationStep::kRemove;
    plan.generation = overdue->generation;
    plan.why = "its retention time has passed";
  } else if (overdue->retire_at_ms + kRemovalPatienceMs <= now_ms) {
    plan.blocked =
        Blocked(codes::kKeyStillNeeded,
                absl::StrCat("the old cluster key of generation ", overdue->generation,
                             " is kept past its retention time, because ", NameList(names),
                             " may still encrypt with it", DownHostsAdvice(names, live)));
  }
  return plan;
}

RotationPlan PlanRotation(const ClusterRows& rows, const std::vector<LivingMember>& living,
                          const RotationSettings& settings, int64_t now_ms, bool usage_due,
                          const StoreSharing& sharing) {
  RotationPlan plan;
  if (!IsInOrder(rows)) return plan;
  const bool is_due = usage_due || IsRotationDue(rows, settings, now_ms);
  const KeyRow* next = rows.next();
  if (next != nullptr && next->automatic) return PlanActivation(rows, living, now_ms, sharing);
  plan = PlanRemoval(rows, living, now_ms, sharing);
  if (plan.step != RotationStep::kNone || !is_due) return plan;
  if (next != nullptr) {
    // Somebody has prepared one by hand, and activates it by hand; or has forgotten it.
    plan.blocked =
        Blocked(codes::kKeyNotActivated,
                absl::StrCat("a key rotation is due, but the new key of generation ",
                             next->generation, ", added by ", next->actor,
                             ", was never activated. Run `sotto keys rotate` to finish"));
    return plan;
  }
  plan.blocked = CheckShared(rows, living, sharing);
  // Hosts that vanish without leaving must not stop the schedule. Rotations on both sides of a
  // partition merge, so the majority rule only avoids needless keys.
  const bool is_late = IsLongOverdue(rows, settings, now_ms);
  if (!is_late || sharing.living < 2) plan.blocked.Update(CheckCompany(sharing));
  plan.by_design = sharing.kind == DatabaseKind::kFile && !usage_due && !is_late;
  if (plan.blocked.ok()) {
    plan.blocked = CheckOwnTable(rows, settings);
    plan.by_design = !usage_due;
  }
  if (!plan.blocked.ok()) return plan;
  const int64_t days = (now_ms - rows.active()->activated_ms) / kDayMs;
  plan = PlanPreparation(rows, living, sharing, now_ms,
                         usage_due ? "the key has encrypted many frames"
                                   : absl::StrCat("the key is ", days, " days old"));
  plan.is_scheduled = plan.step == RotationStep::kPrepare && !usage_due;
  return plan;
}

}  // namespace sotto
