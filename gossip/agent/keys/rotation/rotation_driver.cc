#include "gossip/agent/keys/rotation/rotation_driver.h"

#include <algorithm>
#include <cstdlib>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/events/answer_pace.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Members after the leader that step in for work that all can see.
constexpr size_t kDeputies = 2;
// How long a member waits for the order to use a key, once it sees frames under it.
constexpr int64_t kOrderWaitMs = 1'500;
// The members of another side can appear this long before their key is seen in use.
constexpr int64_t kArrivalMarginMs = 1'000;
// After a start, the time to learn the member list.
constexpr int64_t kFirstSyncWaitMs = 5'000;
// After a start, the time for members that this node does not know to find it.
constexpr int64_t kScheduleStartWaitMs = 10'000;
// How long the deputies leave an expired key to the leader.
constexpr int64_t kLeaderRemovalWaitMs = 30'000;
// While a shared row pauses the schedule, its host is asked again after this many polls.
constexpr int64_t kSharedRowAskPolls = 6;
// A smaller difference between two retention times is not worth a write.
constexpr int64_t kRetentionStepMs = 1'000;

bool IsAboutReach(const absl::Status& blocked) {
  const std::string code = ErrorCode(blocked);
  return code == codes::kStoreNotShared || code == codes::kPeersNotReached;
}

bool HasExpiredStaleKey(const KeyRows& rows, const KeyLedger& ledger, int64_t now_ms) {
  return std::ranges::any_of(rows.keys, [&](const KeyRow& key) {
    return key.state == KeyState::kRetired && key.retire_at_ms <= now_ms &&
           ledger.Verdict(key.id) != KeyMark::kNone;
  });
}

// Whether every other member encrypts with this key. Programs that manage their own do not count.
bool AllEncryptWith(const KeyRow& key, const std::vector<LivingMember>& living,
                    const RotationDriver::Parts& parts) {
  const std::set<std::string> programs = parts.sharing.Programs();
  return std::ranges::all_of(living, [&](const LivingMember& one) {
    return one.sealing == key.generation || one.name == parts.settings.node ||
           programs.contains(one.name);
  });
}

// A key from a manual UPDATE or from `sotto keys import` has no number, because no daemon made it.
// Other stores need one to order it.
absl::Status NumberManualKey(const RotationDriver::Parts& parts, const KeyRow& key) {
  const bool is_manual = key.origin() == KeyOrigin::kSystemsRow ||
                         (key.origin() == KeyOrigin::kLocal && parts.provenance.IsImported(key.id));
  if (parts.sharing.mode() != DatabaseMode::kSeparate || !is_manual) return absl::OkStatus();
  parts.keyring.NoteNumber(key.id, parts.keyring.HighestKnownNumber() + 1);
  return parts.ledger.Save();
}

// The live members that have not just confirmed the key. The table checks their rows under its
// lock. KEY_NOT_SPREAD if one of them has no row.
absl::StatusOr<std::vector<std::string>> UnconfirmedHolders(
    const RotationDriver::Activation& activation, const ClusterRows& rows,
    const std::vector<LivingMember>& living) {
  std::vector<std::string> with_row, rowless;
  for (const LivingMember& member : living) {
    if (member.held.value_or(0) >= activation.generation ||
        absl::c_linear_search(activation.skip, member.name))
      continue;
    (rows.FindMember(member.name) != nullptr ? with_row : rowless).push_back(member.name);
  }
  if (rowless.empty()) return with_row;
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyNotSpread,
      absl::StrCat("generation ", activation.generation, " of the cluster key has not reached ",
                   absl::StrJoin(rowless, ", ")));
}

// Whether this node or a member uses a key that is only PREPARED here.
bool IsUpcomingKeyInUse(const KeyRows& rows, KeyId own, const KeyGossip::Reports& reports) {
  return rows.FindUpcoming(own) != nullptr ||
         (reports.ordered && rows.FindUpcoming(reports.ordered->id) != nullptr) ||
         (reports.in_use && rows.FindUpcoming(reports.in_use->id) != nullptr);
}

// Whether the leader is known to use this table, and so removes its expired keys.
bool IsLeadersTable(const KeyRows& rows, const RotationDriver::Parts& parts) {
  const std::string leader = parts.env.View()->leader;
  return rows.LookUpMember(leader).value_or(nullptr) != nullptr && !parts.sharing.IsApart(leader);
}

// A leader with a read-only role has a row, but cannot remove a key.
bool TakesOverRemoval(const KeyRows& rows, size_t rank, int64_t now_ms) {
  return rank <= kDeputies && HasExpiredKey(rows, now_ms - kLeaderRemovalWaitMs);
}

// The members that appeared together with a newer key may have removed this node's key. They then
// cannot decrypt its queries, and never answer.
void DropSilentArrivals(const NodeView& view, Instant since, std::vector<LivingMember>* living) {
  std::set<std::string_view> arrivals;
  for (const MemberInfo& member : view.members) {
    if (member.since >= since && !member.is_self) arrivals.insert(member.name);
  }
  std::erase_if(*living,
                [&](const LivingMember& one) { return !one.held && arrivals.contains(one.name); });
}

// An eviction or a leak that affects the replaced key takes precedence over `reason`.
KeyProvenance ProvenanceOf(const RotationDriver::Parts& parts, std::optional<KeyId> replaces,
                           const char* reason, const std::string& user) {
  KeyProvenance made{reason, parts.settings.node, user};
  const KeyMark verdict = replaces ? parts.ledger.Verdict(*replaces) : KeyMark::kNone;
  if (verdict == KeyMark::kExposed) made.reason = KeyProvenance::kEviction;
  if (verdict < KeyMark::kLeaked) return made;
  made.reason = KeyProvenance::kLeak;
  if (const auto names = parts.ledger.LockOutConsent())
    made.lock_out.assign(names->begin(), names->end());
  return made;
}

// For the history. An operator's command can be the reason why the key has expired.
std::string RemovalActor(const RotationDriver::Parts& parts, KeyId id) {
  if (parts.ledger.Verdict(id) >= KeyMark::kLeaked)
    return "destruction (" + parts.settings.node + ")";
  const std::string member = parts.removals.OrderedBy(id);
  return member.empty() ? "schedule (" + parts.settings.node + ")" : "order (" + member + ")";
}

}  // namespace

size_t RankAmong(const std::vector<LivingMember>& living, const std::string& self) {
  return static_cast<size_t>(std::ranges::lower_bound(living, self, {}, &LivingMember::name) -
                             living.begin());
}

// Even the leader waits, because the node that took the operator's command usually does the work.
int64_t TakeOverDelayMs(size_t rank) {
  const auto deputies = static_cast<int64_t>(std::min(rank, kDeputies + 1));
  return 3'000 + 3'000 * deputies + 500 * (static_cast<int64_t>(rank) - deputies);
}

std::optional<RotationPlan> RotationDriver::Drive(const ClusterRows& rows, KeyTable& table) {
  const auto members = parts_.survey.Living(rows);
  const std::vector<LivingMember>& living = *members;
  NoteMembers(living);
  Follow(rows, living, table);
  Announce(rows, living);
  RotationPlan plan = Plan(rows, living);
  if (AsksFirst(plan, rows)) return std::nullopt;
  if (absl::Status paused = plan.is_scheduled ? CheckSharedRows(rows, living) : absl::OkStatus();
      !paused.ok()) {
    plan = {.blocked = std::move(paused), .by_design = true};
  }
  if (plan.is_scheduled) {
    absl::Status paused = CheckSupported(MembersLackingCapabilities(*parts_.env.View()));
    if (!paused.ok()) plan = {.blocked = std::move(paused)};
  }
  if (plan.is_scheduled && IsLearningMembers()) {
    plan = RotationPlan();
    parts_.scheduler.Wake(KeyWake::kHint);
  }
  if (!plan.is_scheduled) has_asked_for_schedule_ = false;
  if (plan.is_scheduled && AsksBeforeSchedule(rows, living)) return std::nullopt;
  if (plan.step == RotationStep::kActivate && AwaitsMemberList({plan.generation}, rows, living)) {
    parts_.scheduler.Wake(KeyWake::kHint);
    return std::nullopt;
  }
  if (plan.step != RotationStep::kNone) {
    plan.blocked = DoStep(plan, rows, living, table);
    if (!plan.blocked.ok()) parts_.scheduler.Wake(KeyWake::kHint);
  } else if (!plan.waits_for.empty()) {
    KeyQuery query = parts_.survey.QueryFor(rows);
    const int64_t lasted_ms = prepared_.ElapsedMs(rows.next()->id, parts_.env.SteadyMs());
    if (lasted_ms > kKeyQueryTimeoutMs) query.waits_for = plan.waits_for;
    // A member would give an unnumbered key a number that this node does not know. Two manual keys
    // could then wait for each other. The step reports a failed write.
    NumberManualKey(parts_, *rows.next()).IgnoreError();
    parts_.survey.AskPaced(query, lasted_ms);
  }
  return plan;
}

// Follow and Plan do nothing unless one of these conditions holds.
bool RotationDriver::NeedsAllMembers(const KeyRows& rows) {
  if (rows.active() == nullptr) return false;
  if (IsUpcomingKeyInUse(rows, parts_.keyring.ring().sealing, parts_.gossip.reports())) return true;
  const size_t rank = RankAmong(*parts_.survey.Living(rows), parts_.settings.node);
  if (!WhyReplace(rows).empty()) return IsTurnToReplace(rows, rank);
  stale_.Reset();
  const KeyRow* next = rows.next();
  if (IsWorn() || (next != nullptr && DrivesNext(*next, rank))) return true;
  const int64_t now_ms = parts_.env.UnixMs();
  const bool leads = Leads(rows, rank);
  if (HasExpiredKey(rows, now_ms))
    return leads || TakesOverRemoval(rows, rank, now_ms) || !IsLeadersTable(rows, parts_);
  return leads && IsRotationDue(rows, parts_.settings.rotation, now_ms) &&
         CheckOwnTable(rows, parts_.settings.rotation).ok();
}

RotationPlan RotationDriver::StandBy(const KeyRows& rows) {
  const auto members = parts_.survey.Living(rows);
  const std::vector<LivingMember>& living = *members;
  NoteMembers(living);
  Announce(rows, living);
  has_asked_first_ = has_asked_for_schedule_ = false;
  RotationPlan plan;
  // Beside another program, a scheduled rotation stays due indefinitely.
  if (IsRotationDue(rows, parts_.settings.rotation, parts_.env.UnixMs()) &&
      WhyReplace(rows).empty() && Leads(rows, RankAmong(living, parts_.settings.node))) {
    plan.blocked = CheckOwnTable(rows, parts_.settings.rotation);
    plan.by_design = true;
  }
  return plan;
}

// ---- following another node ---------------------------------------------------------------------

// With a store for each host, every host activates the key in its own table.
void RotationDriver::Follow(const ClusterRows& rows, const std::vector<LivingMember>& living,
                            KeyTable& table) {
  if (rows.next() == nullptr || rows.active() == nullptr) return;
  if (parts_.sharing.mode() != DatabaseMode::kSeparate && NotSharing(rows, living).empty()) return;
  // A host that returns during a rotation gets two keys, and the members still use the older one.
  const KeyId own = parts_.keyring.ring().sealing;
  const auto next = std::find_if(rows.keys.rbegin(), rows.keys.rend(), [&](const KeyRow& key) {
    return key.state == KeyState::kPrepared && rows.FindUpcoming(key.id) != nullptr &&
           (key.id == own || IsDueToFollow(key, rows, living));
  });
  if (next == rows.keys.rend()) return;
  const std::string actor = absl::StrCat(parts_.settings.node, " (following the other members)");
  const absl::Status status =
      Activate({next->generation, actor, /*follows_members=*/true}, rows, living, table);
  follow_log_.Report(parts_.env, "key_not_followed", status, LogLevel::kWarn);
  parts_.scheduler.Wake(status.ok() ? KeyWake::kNow : KeyWake::kHint);
}

bool RotationDriver::IsDueToFollow(const KeyRow& next, const ClusterRows& rows,
                                   const std::vector<LivingMember>& living) {
  if (IsLessSafe(next, rows)) return false;
  const KeyGossip::Reports reports = parts_.gossip.reports();
  if (reports.ordered && reports.ordered->id == next.id) return true;
  if (!reports.in_use || reports.in_use->id != next.id) return false;
  // Without an order, one member asks all others and then gives the order.
  const int64_t heard_ms = parts_.env.SteadyMs() - reports.in_use->since_ms;
  const bool has_driver = reports.announced && reports.announced->id == next.id;
  const auto rank = static_cast<int64_t>(RankAmong(living, parts_.settings.node));
  const int64_t delay_ms = (has_driver ? MemberWaitMs(parts_.env, kOrderWaitMs, 2) : 0) +
                           std::min<int64_t>(rank * 50, 1'000);
  std::vector<LivingMember> awaited = living;
  if (heard_ms >= delay_ms + KeyQueryTimeoutMs(parts_.env)) {
    const Instant since = parts_.env.Now() - Duration::Millis(heard_ms + kArrivalMarginMs);
    DropSilentArrivals(*parts_.env.View(), since, &awaited);
  }
  if (sotto::IsDueToFollow(rows, awaited, next.id, heard_ms)) {
    parts_.survey.NoteActivated(next.id);
    return true;
  }
  if (heard_ms >= delay_ms) parts_.survey.AskPaced(parts_.survey.QueryFor(rows), heard_ms);
  parts_.scheduler.Wake(KeyWake::kNotified);
  return false;
}

// This is separate from Follow, because a node can activate the key before the order arrives.
absl::Status RotationDriver::ApplyRetention(KeyRows* rows, KeyTable& table) {
  const std::optional<KeyRetention> order = parts_.gossip.reports().retention;
  if (!order || retained_ == order->id) return absl::OkStatus();
  const auto key = std::ranges::find(rows->keys, order->id, &KeyRow::id);
  if (key == rows->keys.end() || key->state != KeyState::kRetired) return absl::OkStatus();
  if (std::abs(table.Now() + order->left_ms - key->retire_at_ms) >= kRetentionStepMs) {
    SOTTO_ASSIGN_OR_RETURN(key->retire_at_ms, table.SetRetention(key->generation, order->left_ms));
  }
  retained_ = order->id;
  return absl::OkStatus();
}

// ---- planning -----------------------------------------------------------------------------------

RotationPlan RotationDriver::Plan(const ClusterRows& rows,
                                  const std::vector<LivingMember>& living) {
  const KeyRow* active = rows.active();
  if (active == nullptr) return {};
  const size_t rank = RankAmong(living, parts_.settings.node);
  if (std::optional<RotationPlan> plan = PlanStale(rows, living, rank)) return *std::move(plan);
  const int64_t now_ms = parts_.env.UnixMs();
  const bool is_worn = IsWorn();
  if (!is_worn && IsIdle(rows, parts_.settings.rotation, now_ms)) return {};
  const StoreSharing sharing = parts_.hosts.Sharing();
  const KeyRow* next = rows.next();
  const bool replaces_stale = parts_.ledger.Verdict(active->id) != KeyMark::kNone;
  if (next != nullptr && DrivesNext(*next, rank)) {
    if (next->automatic || replaces_stale) return PlanActivation(rows, living, now_ms, sharing);
    // An operator activates this key. Members with their own store hear of it only from here.
    if (parts_.sharing.mode() != DatabaseMode::kShared && next->origin() != KeyOrigin::kMember) {
      RotationPlan plan =
          PlanRotation(rows, living, parts_.settings.rotation, now_ms, false, sharing);
      plan.waits_for = Lacking(rows, living, next->generation);
      return plan;
    }
  }
  const bool leads = Leads(rows, rank);
  const std::vector<LivingMember> settled = WithSettled(living, rows);
  const bool is_large = living.size() > kUnpacedMembersMax;
  // An outsider may have a stale key, so it is removed without a turn and without a query.
  if (is_large && HasExpiredStaleKey(rows, parts_.ledger, now_ms) &&
      PlanRemoval(rows, settled, now_ms, sharing).asks) {
    RotationPlan removal = PlanRemoval(rows, {}, now_ms, sharing);
    if (removal.step == RotationStep::kRemove) return removal;
  }
  RotationPlan plan =
      PlanRotation(rows, settled, parts_.settings.rotation, now_ms, is_worn, sharing);
  if (leads || (is_worn && plan.step == RotationStep::kPrepare)) return plan;
  // The leader may use another store, and then does not clean this one.
  plan = PlanRemoval(rows, settled, now_ms, sharing);
  if (NotSharing(rows, living).empty()) {
    plan.blocked = absl::OkStatus();  // the leader reports it
    return TakesOverRemoval(rows, rank, now_ms) ? plan : RotationPlan();
  }
  if (!plan.asks || !is_large) return plan;
  // The key expires on all members at once. They take turns, or each would query all the others.
  return PlanRemoval(rows, settled, now_ms - TakeOverDelayMs(rank), sharing);
}

std::string RotationDriver::WhyReplace(const KeyRows& rows) const {
  const KeyId newest = rows.newest_usable()->id;
  const KeyMark verdict = parts_.ledger.Verdict(newest);
  if (verdict == KeyMark::kExposed) return "an evicted host may have the key";
  if (verdict != KeyMark::kNone) return "the key has leaked";
  if (parts_.sharing.mode() != DatabaseMode::kSeparate) return {};
  // Nobody follows a key that an earlier one outranks. That happens after a loss of `known-keys`,
  // and when members have numbered a manual key before this node did.
  const KeyLineage lineage = parts_.keyring.lineage();
  const KeyLineage::Rank rank = lineage.RankOf(newest);
  const auto outranks = [&](const KeyRow& key) {
    const bool was_abandoned = key.state == KeyState::kRemoved && key.activated_ms == 0;
    return !was_abandoned && lineage.RankOf(key.id) > rank;
  };
  const bool is_too_low =
      rank.number > KeyLineage::kFirstNumber && std::ranges::any_of(rows.keys, outranks);
  return is_too_low ? "the other members treat the key as outdated" : "";
}

// Nothing: the newest key can stay.
std::optional<RotationPlan> RotationDriver::PlanStale(const ClusterRows& rows,
                                                      const std::vector<LivingMember>& living,
                                                      size_t rank) {
  std::string why = WhyReplace(rows);
  if (why.empty()) {
    stale_.Reset();
    return std::nullopt;
  }
  if (!IsTurnToReplace(rows, rank)) return RotationPlan();
  return PlanReplacement(rows, living, parts_.hosts.Sharing(), {}, std::move(why));
}

bool RotationDriver::IsTurnToReplace(const KeyRows& rows, size_t rank) {
  parts_.scheduler.Wake(KeyWake::kHint);
  const int64_t delay_ms = parts_.hosts.IsJoining() ? kFirstLabelWaitMs : TakeOverDelayMs(rank);
  return stale_.ElapsedMs(rows.newest_usable()->id, parts_.env.SteadyMs()) >= delay_ms;
}

bool RotationDriver::Leads(const KeyRows& rows, size_t rank) {
  return rank == 0 ||
         (rank <= kDeputies && IsLongOverdue(rows, parts_.settings.rotation, parts_.env.UnixMs()) &&
          overdue_.ElapsedMs(rows.active()->id, parts_.env.SteadyMs()) > TakeOverDelayMs(rank));
}

bool RotationDriver::IsWorn() const {
  const uint64_t frames_max = parts_.settings.frames_max;
  return frames_max != 0 && parts_.env.CountFrames().frames_sealed >= frames_max;
}

bool RotationDriver::DrivesNext(const KeyRow& next, size_t rank) {
  const int64_t known_ms = prepared_.ElapsedMs(next.id, parts_.env.SteadyMs());
  {
    const MutexLock lock(mutex_);
    if (made_ == next.id) return true;
  }
  if (parts_.sharing.mode() == DatabaseMode::kSeparate && next.origin() != KeyOrigin::kMember)
    return true;
  if (rank > kDeputies) return false;
  if (rank == 0 || known_ms >= TakeOverDelayMs(rank)) return true;
  parts_.scheduler.Wake(KeyWake::kHint);
  return false;
}

// One member saw that all encrypt with the active key. Without that, every host with its own store
// would have to ask all others before it removes the old key.
std::vector<LivingMember> RotationDriver::WithSettled(std::vector<LivingMember> living,
                                                      const KeyRows& rows) const {
  const std::optional<KeyGossip::Sighting> settled = parts_.gossip.reports().settled;
  const KeyRow* key = settled ? rows.FindLive(settled->id) : nullptr;
  if (key == nullptr) return living;
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const int64_t age_ms = parts_.env.SteadyMs() - settled->since_ms;
  std::set<std::string_view> since_then;
  for (const MemberInfo& member : view->members) {
    if ((view->now - member.since).millis() >= age_ms) since_then.insert(member.name);
  }
  for (LivingMember& member : living) {
    if (!member.sealing && since_then.contains(member.name)) member.sealing = key->generation;
  }
  return living;
}

// Whether the plan has to wait for the members' answers.
bool RotationDriver::AsksFirst(const RotationPlan& plan, const KeyRows& rows) {
  if (parts_.survey.IsOpen(first_ask_)) return true;
  const bool needs_answers = plan.asks || IsAboutReach(plan.blocked);
  const bool may_change = needs_answers || plan.step == RotationStep::kPrepare;
  // A member without a row may take keys from members, or may be a program that manages its own.
  const bool is_new = may_change && parts_.sharing.WantsAnswers(parts_.env.SteadyMs());
  const bool is_first = !std::exchange(has_asked_first_, needs_answers) && needs_answers;
  const bool is_stale =
      plan.asks && parts_.survey.SinceLastAsk() >= parts_.settings.poll.count() / 2;
  if (!is_new && !is_first && !is_stale) return false;
  first_ask_ = parts_.survey.Ask(parts_.survey.QueryFor(rows));
  return first_ask_ != 0;
}

absl::Status RotationDriver::CheckSharedRows(const ClusterRows& rows,
                                             const std::vector<LivingMember>& living) {
  const std::vector<std::string> hosts = parts_.shared_rows.Hosts(rows, parts_.survey.Answers());
  const bool can_answer = std::ranges::any_of(
      living, [&](const LivingMember& one) { return absl::c_linear_search(hosts, one.name); });
  // This node may have missed the withdrawal of a report.
  if (can_answer &&
      parts_.survey.SinceLastAsk() >= kSharedRowAskPolls * parts_.settings.poll.count()) {
    parts_.survey.Ask({}, hosts);
  }
  return CheckOtherTables(hosts);
}

void RotationDriver::NoteMembers(const std::vector<LivingMember>& living) {
  if (!met_ms_ && living.size() > 1) met_ms_ = parts_.env.SteadyMs();
}

// Members that restart together can miss a running member at first. A scheduled key would lock that
// member out if it cannot receive keys.
bool RotationDriver::IsLearningMembers() const {
  const int64_t wait_ms = std::min(MemberWaitMs(parts_.env, kScheduleStartWaitMs, 16),
                                   parts_.settings.rotation.interval_ms / 4);
  return parts_.env.SteadyMs() - met_ms_.value_or(started_ms_) < wait_ms;
}

// Whether a scheduled key has to wait for one query, in which members can report a shared row.
bool RotationDriver::AsksBeforeSchedule(const KeyRows& rows,
                                        const std::vector<LivingMember>& living) {
  if (has_asked_for_schedule_ || living.size() < 2) return false;
  first_ask_ = parts_.survey.Ask(parts_.survey.QueryFor(rows));
  has_asked_for_schedule_ = first_ask_ != 0;
  if (!has_asked_for_schedule_) parts_.scheduler.Wake(KeyWake::kHint);
  return true;
}

// ---- activation ---------------------------------------------------------------------------------

// A starting node does not list all live members yet. Its activation would cut off one that cannot
// get the key.
bool RotationDriver::AwaitsMemberList(const Activation& activation, const ClusterRows& rows,
                                      const std::vector<LivingMember>& living) const {
  if (parts_.env.SteadyMs() - started_ms_ >= MemberWaitMs(parts_.env, kFirstSyncWaitMs, 8))
    return false;
  if (parts_.sharing.mode() != DatabaseMode::kShared) {
    const KeyRow* key = rows.Find(activation.generation);
    if (key == nullptr || living.size() > 1) return false;
    // A joining host receives the keys before the member list.
    return key->origin() == KeyOrigin::kMember ||
           (key->automatic && parts_.hosts.Sharing().known > 1);
  }
  return std::ranges::any_of(rows.members, [&](const KeyMember& row) {
    return row.held.value_or(0) < activation.generation &&
           !absl::c_linear_search(activation.skip, row.name) &&
           std::ranges::find(living, row.name, &LivingMember::name) == living.end();
  });
}

// A node never switches to a less safe key. The driver replaces such a key.
bool RotationDriver::IsLessSafe(const KeyRow& key, const KeyRows& rows) const {
  return key.id != parts_.keyring.ring().sealing && rows.active() != nullptr &&
         parts_.ledger.Verdict(key.id) > parts_.ledger.Verdict(rows.active()->id);
}

absl::Status RotationDriver::Activate(const Activation& activation, const ClusterRows& rows,
                                      const std::vector<LivingMember>& living, KeyTable& table) {
  KeyTable::ActivateParams params{
      activation.generation,
      {},
      activation.retire_after_ms.value_or(parts_.settings.rotation.retire_after_ms),
      activation.actor,
      activation.skip};
  const KeyRow* key = rows.Find(activation.generation);
  // The table accepts or refuses a key in any other state without a change.
  const bool is_prepared = key != nullptr && key->state == KeyState::kPrepared;
  if (is_prepared) {
    const absl::Status numbered = NumberManualKey(parts_, *key);
    // A full disk must not keep this node from following. The step reports the failed write.
    if (!activation.follows_members) {
      SOTTO_RETURN_IF_ERROR(numbered);
      if (AwaitsMemberList(activation, rows, living)) {
        return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyNotSpread,
                          "this node has just started and may not know all live members. Try again "
                          "in a few seconds");
      }
      SOTTO_ASSIGN_OR_RETURN(params.must_hold, UnconfirmedHolders(activation, rows, living));
    }
    if (IsLessSafe(*key, rows)) {
      // A node loads the label together with the key. Until then even a fresh key seems unsafe.
      const auto self = std::ranges::find(living, parts_.settings.node, &LivingMember::name);
      if (self != living.end() && self->held.value_or(0) < key->generation) {
        parts_.scheduler.Wake(KeyWake::kHint);
        return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyNotSpread,
                          absl::StrCat("this node has not loaded generation ", key->generation,
                                       " of the cluster key yet. Try again in a few seconds"));
      }
      return CodedError(
          absl::StatusCode::kFailedPrecondition, codes::kKeyState,
          absl::StrCat("generation ", key->generation,
                       " of the cluster key may be older than an eviction or a leak, and the "
                       "active key is safer. Run `sotto keys rotate` for a new key"));
    }
  }
  SOTTO_RETURN_IF_ERROR(table.Activate(parts_.keyring.policy(), params));
  std::optional<KeyRetention> retention;
  // LeakCleanup decides when the members give up a leaked key.
  if (const KeyRow* old = rows.active(); is_prepared && activation.retire_after_ms &&
                                         old != nullptr &&
                                         parts_.ledger.Verdict(old->id) < KeyMark::kLeaked) {
    retention = {old->id, *activation.retire_after_ms};
  }
  if (key != nullptr && !activation.follows_members)
    parts_.survey.NoteActivated(key->id, retention);
  if (is_prepared) parts_.store.WarnIfRowShared(rows);
  return absl::OkStatus();
}

// ---- steps --------------------------------------------------------------------------------------

absl::StatusOr<KeyTable::Prepared> RotationDriver::Prepare(KeyTable& table,
                                                           KeyTable::PrepareParams params) {
  params.provenance = ProvenanceOf(parts_, params.replaces, KeyProvenance::kCommand, params.actor);
  return AddKey(parts_.orders.Attach(table, TableOrders::IfForeign::kDiscard), std::move(params));
}

// Call it after KEY_RING_FULL. OK if another attempt can succeed.
absl::Status RotationDriver::RemoveSpareKey(KeyTable& table, const std::string& actor) {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table.Read());
  // Another member may have been faster.
  if (CheckRoom(rows).ok() || rows.next() != nullptr) return absl::OkStatus();
  const std::set<std::string> uncounted = parts_.hosts.Uncounted(rows);
  rows.DropMembers(uncounted);
  SOTTO_ASSIGN_OR_RETURN(const KeyRow* spare, FindSpareKey(rows, *parts_.survey.Living(rows)));
  SOTTO_RETURN_IF_ERROR(table.Remove({spare->generation, {}, actor, uncounted}));
  parts_.env.Log({LogLevel::kInfo,
                  "key_removed",
                  {{"generation", absl::StrCat(spare->generation)},
                   {"why", "the key ring is full, and no host needs this key"}}});
  return absl::OkStatus();
}

absl::Status RotationDriver::ImportSystemsKey(KeyTable& table, bool is_urgent) {
  const KeyPolicy policy = parts_.keyring.policy();
  const std::string& node = parts_.settings.node;
  if (parts_.sharing.mode() == DatabaseMode::kSeparate) {
    return table.TakeExternal(policy, /*makes_room=*/true, kOwnStoredKeysMax, node);
  }
  absl::Status status = table.TakeExternal(policy, is_urgent, kStoredKeysMax, node);
  if (ErrorCode(status) == codes::kKeyRingFull) {
    SOTTO_RETURN_IF_ERROR(RemoveSpareKey(table, kActorExternal));
    status = table.TakeExternal(policy, /*makes_room=*/false, kStoredKeysMax, node);
  }
  return status;
}

absl::StatusOr<KeyTable::Prepared> RotationDriver::AddKey(KeyTable table,
                                                          KeyTable::PrepareParams params) {
  params.is_separate = parts_.sharing.mode() == DatabaseMode::kSeparate;
  std::optional<KeyId> drawn;
  params.before_row = [this, &drawn](const ClusterKey& key) {
    if (parts_.keyring.NumberOf(key.id()) == 0) drawn = key.id();
    return parts_.store.NoteMade(key);
  };
  const KeyPolicy policy = parts_.keyring.policy();
  absl::StatusOr<KeyTable::Prepared> prepared = table.Prepare(policy, params);
  if (ErrorCode(prepared.status()) == codes::kRowChanged) {
    // Somebody wrote a key into the Systems row. That key comes first.
    SOTTO_RETURN_IF_ERROR(ImportSystemsKey(table, params.is_urgent));
    prepared = table.Prepare(policy, params);
  }
  if (ErrorCode(prepared.status()) == codes::kKeyRingFull) {
    const absl::Status room = RemoveSpareKey(table, params.actor);
    prepared = room.ok() ? table.Prepare(policy, params) : room;
  }
  // The key that came first is no replacement unless it is fresh.
  if (params.is_urgent && prepared.ok() && prepared->resumed &&
      parts_.ledger.Verdict(prepared->id) != KeyMark::kNone) {
    params.replaces = prepared->id;
    prepared = table.Prepare(policy, params);
  }
  if (!prepared.ok() && drawn) parts_.store.ForgetUnstored(*drawn, table);
  if (!prepared.ok()) return prepared;
  {
    const MutexLock lock(mutex_);
    made_ = prepared->id;
    parts_.scheduler.Wake(KeyWake::kNow);
  }
  if (!prepared->resumed) {
    ReportChange(parts_.env, absl::StrCat("started a key rotation to key ", ToString(prepared->id),
                                          ", requested by ", params.actor));
  }
  return prepared;
}

absl::StatusOr<KeyTable::Prepared> RotationDriver::Replace(KeyTable& table,
                                                           const std::string& actor,
                                                           const std::vector<std::string>& skip) {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows,
                         parts_.orders.Attach(table, TableOrders::IfForeign::kSkip).Read());
  parts_.hosts.DropUncounted(&rows);
  const KeyRow* newest = rows.newest_usable();
  KeyTable::PrepareParams params{nullptr, true, actor};
  if (newest != nullptr && parts_.ledger.Verdict(newest->id) == KeyMark::kNone) {
    return KeyTable::Prepared{newest->generation, newest->id, true};
  }
  SOTTO_RETURN_IF_ERROR(PlanForCommand(rows, skip, &params));
  return Prepare(table, std::move(params));
}

absl::Status RotationDriver::PlanForCommand(const ClusterRows& rows,
                                            const std::vector<std::string>& skip,
                                            KeyTable::PrepareParams* params) const {
  const KeyRow* newest = rows.newest_usable();
  if (newest == nullptr) return absl::OkStatus();
  params->replaces = newest->id;
  params->makes_room = params->is_urgent = true;
  const StoreSharing sharing = parts_.hosts.Sharing(/*for_operator=*/true);
  return PlanReplacement(rows, *parts_.survey.Living(rows), sharing, skip, {}).blocked;
}

absl::Status RotationDriver::Rehearse(KeyTable& table, bool replaces,
                                      const std::vector<std::string>& skip) {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows,
                         parts_.orders.Attach(table, TableOrders::IfForeign::kSkip).Read());
  parts_.hosts.DropUncounted(&rows);
  KeyTable::PrepareParams params;
  if (replaces) SOTTO_RETURN_IF_ERROR(PlanForCommand(rows, skip, &params));
  params.is_separate = parts_.sharing.mode() == DatabaseMode::kSeparate;
  bool has_passed = false;
  params.before_row = [&has_passed](const ClusterKey& /*key*/) {
    has_passed = true;
    return absl::CancelledError("this is a dry run");
  };
  const absl::Status status = table.Prepare(parts_.keyring.policy(), params).status();
  // AddKey imports a key from the Systems row, and removes a spare key from a full table.
  if (has_passed || ErrorCode(status) == codes::kRowChanged) return absl::OkStatus();
  if (ErrorCode(status) != codes::kKeyRingFull) return status;
  return FindSpareKey(rows, *parts_.survey.Living(rows)).status();
}

absl::Status RotationDriver::DoStep(const RotationPlan& plan, const ClusterRows& rows,
                                    const std::vector<LivingMember>& living, KeyTable& table) {
  const std::string& node = parts_.settings.node;
  uint64_t generation = plan.generation;
  std::string event = "key_removed";
  if (plan.step == RotationStep::kPrepare) {
    const KeyId newest = rows.newest_usable()->id;
    const bool is_stale = parts_.ledger.Verdict(newest) != KeyMark::kNone;
    KeyTable::PrepareParams params{
        nullptr, true, absl::StrCat(is_stale ? "replacement (" : "schedule (", node, ")")};
    params.replaces = newest;
    params.makes_room = true;
    params.is_urgent = is_stale;
    const char* const unscheduled = IsWorn() ? KeyProvenance::kFramesMax : KeyProvenance::kRepair;
    params.provenance = ProvenanceOf(
        parts_, newest, plan.is_scheduled ? KeyProvenance::kSchedule : unscheduled, {});
    const KeyTable attached = parts_.orders.Attach(table, TableOrders::IfForeign::kRefuse);
    SOTTO_ASSIGN_OR_RETURN(const KeyTable::Prepared prepared, AddKey(attached, std::move(params)));
    generation = prepared.generation;
    event = "key_prepared";
  } else if (plan.step == RotationStep::kActivate) {
    const std::string actor =
        absl::StrCat(RankAmong(living, node) == 0 ? "leader (" : "member (", node, ")");
    SOTTO_RETURN_IF_ERROR(Activate({generation, actor}, rows, living, table));
    event = "key_activated";
  } else {
    SOTTO_RETURN_IF_ERROR(table.Remove({generation,
                                        {},
                                        RemovalActor(parts_, rows.Find(generation)->id),
                                        parts_.sharing.Apart(),
                                        /*is_forced=*/true}));
    if (parts_.sharing.mode() != DatabaseMode::kSeparate)
      parts_.survey.Ask({generation});  // wakes the members that share the table
    // If this member had to ask a large cluster, it shares the result, and the others need no turn.
    const bool has_asked = parts_.survey.Answers().size() > living.size() / 2;
    const KeyRow& active = *rows.active();
    if (parts_.sharing.mode() == DatabaseMode::kSeparate && living.size() > kUnpacedMembersMax &&
        has_asked && AllEncryptWith(active, WithSettled(living, rows), parts_)) {
      parts_.survey.Ask({.generation = active.generation, .settled = active.id});
    }
  }
  parts_.env.Log(
      {LogLevel::kInfo, event, {{"generation", absl::StrCat(generation)}, {"why", plan.why}}});
  parts_.scheduler.Wake(KeyWake::kNow);
  return absl::OkStatus();
}

// Tells the members of an activation or a removal here, and then that all use the new key.
void RotationDriver::Announce(const KeyRows& rows, const std::vector<LivingMember>& living) {
  KeyQuery query = parts_.survey.QueryFor(rows);
  const bool was_activated_here = query.generation != 0 && !query.hold;
  if (parts_.survey.HasNews()) {
    const bool is_urgent = was_activated_here && query.removed.empty();
    if (is_urgent || parts_.survey.SinceLastAsk() >= kKeyQueryTimeoutMs) parts_.survey.Ask(query);
    parts_.scheduler.Wake(is_urgent ? KeyWake::kNotified : KeyWake::kHint);
    return;
  }
  if (!was_activated_here || settled_ == rows.active()->id ||
      parts_.sharing.mode() != DatabaseMode::kSeparate)
    return;
  const bool is_settled = std::all_of(living.begin(), living.end(), [&](const LivingMember& one) {
    return one.name == parts_.settings.node || one.sealing == query.generation;
  });
  if (!is_settled) {
    if (parts_.survey.SinceLastAsk() >= kKeyQueryTimeoutMs) parts_.survey.Ask(query);
    parts_.scheduler.Wake(KeyWake::kHint);
    return;
  }
  query.settled = rows.active()->id;
  if (parts_.survey.Ask(query) != 0) settled_ = query.settled;
}

}  // namespace sotto
