#include "cmd/agent/keys/rotation/rotation_driver.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/agent/events/change_report.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/protocol/events/answer_pace.h"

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
                    const KeyContext& context) {
  const std::set<std::string> programs = context.sharing.Get().programs;
  return std::ranges::all_of(living, [&](const LivingMember& one) {
    return one.sealing == key.generation || one.name == context.options.node ||
           programs.contains(one.name);
  });
}

// A key from a manual UPDATE has no number. Other stores need one to order it.
absl::Status NumberManualKey(KeyContext& context, const KeyRow& key) {
  if (!context.has_separate_stores || key.actor != "external") return absl::OkStatus();
  context.keyring->NoteNumber(key.id, context.keyring->HighestKnownNumber() + 1);
  return context.ledger.Save();
}

// Whether this node or a member uses a key that is only PREPARED here.
bool IsUpcomingKeyInUse(const KeyRows& rows, KeyId own, const KeyGossip::Reports& reports) {
  return rows.FindUpcoming(own) != nullptr ||
         (reports.ordered && rows.FindUpcoming(reports.ordered->id) != nullptr) ||
         (reports.in_use && rows.FindUpcoming(reports.in_use->id) != nullptr);
}

// Whether the leader is known to use this table, and so removes its expired keys.
bool IsLeadersTable(const KeyRows& rows, const KeyContext& context) {
  const std::string leader = context.env.View()->leader;
  return rows.LookUpMember(leader).value_or(nullptr) != nullptr && !context.sharing.IsApart(leader);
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

}  // namespace

size_t RankAmong(const std::vector<LivingMember>& living, const std::string& self) {
  return static_cast<size_t>(std::count_if(
      living.begin(), living.end(), [&](const LivingMember& one) { return one.name < self; }));
}

// Even the leader waits, because the node that took the operator's command usually does the work.
int64_t TakeOverDelayMs(size_t rank) {
  const auto deputies = static_cast<int64_t>(std::min(rank, kDeputies + 1));
  return 3'000 + 3'000 * deputies + 500 * (static_cast<int64_t>(rank) - deputies);
}

void AskPaced(KeyContext& context, KeySurvey& survey, const KeyQuery& query, int64_t lasted_ms) {
  // The end of a question wakes the reconciler.
  if (survey.AnyOpen() != 0) return;
  const int64_t pause_ms = lasted_ms < 200 ? 0 : lasted_ms < 10'000 ? 300 : 2'000;
  if (survey.SinceLastAsk() >= pause_ms && survey.Ask(query) != 0) return;
  context.Wake(pause_ms < 1'000 ? KeyWake::kNotified : KeyWake::kHint);
}

std::optional<RotationPlan> RotationDriver::Drive(const ClusterRows& rows, KeyTable& table) {
  const std::vector<LivingMember> living = survey_.Living(rows);
  Follow(rows, living, table);
  Announce(rows, living);
  RotationPlan plan = Plan(rows, living);
  if (AsksFirst(plan, rows) || AwaitsMemberList(plan, rows, living)) return std::nullopt;
  if (plan.step != RotationStep::kNone) {
    plan.blocked = DoStep(plan, rows, living, table);
    if (!plan.blocked.ok()) context_.Wake(KeyWake::kHint);
  } else if (!plan.waits_for.empty()) {
    KeyQuery query = survey_.QueryFor(rows);
    const int64_t lasted_ms = prepared_.ElapsedMs(rows.next()->id, context_.env.SteadyMs());
    if (lasted_ms > kKeyQueryTimeoutMs) query.waits_for = plan.waits_for;
    // A member would give an unnumbered key a number that this node does not know. Two manual keys
    // could then wait for each other. The step reports a failed write.
    NumberManualKey(context_, *rows.next()).IgnoreError();
    AskPaced(context_, survey_, query, lasted_ms);
  }
  return plan;
}

// Follow and Plan do nothing unless one of these conditions holds.
bool RotationDriver::NeedsAllMembers(const KeyRows& rows) {
  if (rows.active() == nullptr) return false;
  if (IsUpcomingKeyInUse(rows, context_.keyring->ring().sealing, gossip_.reports())) return true;
  const size_t rank = RankAmong(survey_.Living(rows), context_.options.node);
  if (!WhyReplace(rows).empty()) return IsTurnToReplace(rows, rank);
  stale_.Reset();
  const KeyRow* next = rows.next();
  if (IsWorn() || (next != nullptr && DrivesNext(*next, rank))) return true;
  const int64_t now_ms = context_.env.UnixMs();
  const bool leads = Leads(rows, rank);
  if (HasExpiredKey(rows, now_ms)) return leads || !IsLeadersTable(rows, context_);
  return leads && IsRotationDue(rows, context_.options.rotation, now_ms) &&
         CheckOwnTable(rows).ok();
}

RotationPlan RotationDriver::StandBy(const KeyRows& rows) {
  const std::vector<LivingMember> living = survey_.Living(rows);
  Announce(rows, living);
  has_asked_first_ = false;
  RotationPlan plan;
  // Beside another program, a scheduled rotation stays due indefinitely.
  if (IsRotationDue(rows, context_.options.rotation, context_.env.UnixMs()) &&
      WhyReplace(rows).empty() && Leads(rows, RankAmong(living, context_.options.node))) {
    plan.blocked = CheckOwnTable(rows);
    plan.by_design = true;
  }
  return plan;
}

// ---- following another node ---------------------------------------------------------------------

// With a store for each host, every host activates the key in its own table.
void RotationDriver::Follow(const ClusterRows& rows, const std::vector<LivingMember>& living,
                            KeyTable& table) {
  if (rows.next() == nullptr || rows.active() == nullptr) return;
  if (!context_.has_separate_stores && NotSharing(rows, living).empty()) return;
  // A host that returns during a rotation gets two keys, and the members still use the older one.
  const KeyId own = context_.keyring->ring().sealing;
  const auto next = std::find_if(rows.keys.rbegin(), rows.keys.rend(), [&](const KeyRow& key) {
    return key.state == KeyState::kPrepared && rows.FindUpcoming(key.id) != nullptr &&
           (key.id == own || IsDueToFollow(key, rows, living));
  });
  if (next == rows.keys.rend()) return;
  NumberManualKey(context_, *next).IgnoreError();  // the step reports a failed write
  const absl::Status status =
      table.Activate(context_.keyring->policy(),
                     {next->generation,
                      {},
                      context_.options.rotation.retire_after_ms,
                      absl::StrCat(context_.options.node, " (following the other members)")});
  follow_log_.Report(context_.env, "key_not_followed", status, LogLevel::kWarn);
  context_.Wake(status.ok() ? KeyWake::kNow : KeyWake::kHint);
}

bool RotationDriver::IsDueToFollow(const KeyRow& next, const ClusterRows& rows,
                                   const std::vector<LivingMember>& living) {
  // Never give up a key for a less safe one. A driver replaces that one.
  if (context_.ledger.Verdict(next.id) > context_.ledger.Verdict(rows.active()->id)) return false;
  const KeyGossip::Reports reports = gossip_.reports();
  if (reports.ordered && reports.ordered->id == next.id) return true;
  if (!reports.in_use || reports.in_use->id != next.id) return false;
  // Without an order, one member asks all others and then gives the order.
  const int64_t heard_ms = context_.env.SteadyMs() - reports.in_use->since_ms;
  const bool has_driver = reports.announced && reports.announced->id == next.id;
  const auto rank = static_cast<int64_t>(RankAmong(living, context_.options.node));
  const int64_t delay_ms = (has_driver ? context_.MemberWaitMs(kOrderWaitMs, 2) : 0) +
                           std::min<int64_t>(rank * 50, 1'000);
  std::vector<LivingMember> awaited = living;
  if (heard_ms >= delay_ms + context_.QueryTimeoutMs()) {
    const Instant since = context_.env.Now() - Duration::Millis(heard_ms + kArrivalMarginMs);
    DropSilentArrivals(*context_.env.View(), since, &awaited);
  }
  if (sotto::IsDueToFollow(rows, awaited, next.id, heard_ms)) {
    survey_.NoteActivated(next.id);
    return true;
  }
  if (heard_ms >= delay_ms) AskPaced(context_, survey_, survey_.QueryFor(rows), heard_ms);
  context_.Wake(KeyWake::kNotified);
  return false;
}

// ---- planning -----------------------------------------------------------------------------------

RotationPlan RotationDriver::Plan(const ClusterRows& rows,
                                  const std::vector<LivingMember>& living) {
  const KeyRow* active = rows.active();
  if (active == nullptr) return {};
  const size_t rank = RankAmong(living, context_.options.node);
  if (std::optional<RotationPlan> plan = PlanStale(rows, living, rank)) return *std::move(plan);
  const int64_t now_ms = context_.env.UnixMs();
  const bool is_worn = IsWorn();
  if (!is_worn && IsIdle(rows, context_.options.rotation, now_ms)) return {};
  const StoreSharing sharing = context_.Sharing();
  const KeyRow* next = rows.next();
  const bool replaces_stale = context_.ledger.Verdict(active->id) != KeyMark::kNone;
  if (next != nullptr && DrivesNext(*next, rank)) {
    if (next->automatic || replaces_stale) return PlanActivation(rows, living, now_ms, sharing);
    // An operator activates this key. Members with their own store hear of it only from here.
    if (context_.own_store && next->actor != kActorMember) {
      RotationPlan plan =
          PlanRotation(rows, living, context_.options.rotation, now_ms, false, sharing);
      plan.waits_for = Lacking(rows, living, next->generation);
      return plan;
    }
  }
  const bool leads = Leads(rows, rank);
  const std::vector<LivingMember> settled = WithSettled(living, rows);
  const bool is_large = living.size() > kUnpacedMembersMax;
  // An outsider may have a stale key, so it is removed without a turn and without a query.
  if (is_large && HasExpiredStaleKey(rows, context_.ledger, now_ms) &&
      PlanRemoval(rows, settled, now_ms, sharing).asks) {
    RotationPlan removal = PlanRemoval(rows, {}, now_ms, sharing);
    if (removal.step == RotationStep::kRemove) return removal;
  }
  RotationPlan plan =
      PlanRotation(rows, settled, context_.options.rotation, now_ms, is_worn, sharing);
  if (leads || (is_worn && plan.step == RotationStep::kPrepare)) return plan;
  // The leader may use another store, and then does not clean this one.
  if (NotSharing(rows, living).empty()) return {};
  plan = PlanRemoval(rows, settled, now_ms, sharing);
  if (!plan.asks || !is_large) return plan;
  // The key expires on all members at once. They take turns, or each would query all the others.
  return PlanRemoval(rows, settled, now_ms - TakeOverDelayMs(rank), sharing);
}

std::string RotationDriver::WhyReplace(const KeyRows& rows) const {
  const KeyId newest = rows.newest_usable()->id;
  const KeyMark verdict = context_.ledger.Verdict(newest);
  if (verdict == KeyMark::kExposed) return "an evicted host may have the key";
  if (verdict != KeyMark::kNone) return "the key has leaked";
  if (!context_.has_separate_stores) return {};
  // Nobody follows a key that an earlier one outranks. That happens after a loss of `known-keys`,
  // and when members have numbered a manual key before this node did.
  const KeyLineage lineage = context_.keyring->lineage();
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
  return PlanReplacement(rows, living, context_.Sharing(), {}, std::move(why));
}

bool RotationDriver::IsTurnToReplace(const KeyRows& rows, size_t rank) {
  context_.Wake(KeyWake::kHint);
  const int64_t delay_ms = context_.IsJoining() ? kFirstLabelWaitMs : TakeOverDelayMs(rank);
  return stale_.ElapsedMs(rows.newest_usable()->id, context_.env.SteadyMs()) >= delay_ms;
}

bool RotationDriver::Leads(const KeyRows& rows, size_t rank) {
  return rank == 0 ||
         (rank <= kDeputies &&
          IsLongOverdue(rows, context_.options.rotation, context_.env.UnixMs()) &&
          overdue_.ElapsedMs(rows.active()->id, context_.env.SteadyMs()) > TakeOverDelayMs(rank));
}

bool RotationDriver::IsWorn() const {
  const uint64_t frames_max = context_.options.frames_max;
  return frames_max != 0 && context_.env.CountFrames().frames_sealed >= frames_max;
}

bool RotationDriver::DrivesNext(const KeyRow& next, size_t rank) {
  const int64_t known_ms = prepared_.ElapsedMs(next.id, context_.env.SteadyMs());
  {
    const std::lock_guard lock(mutex_);
    if (made_ == next.id) return true;
  }
  if (context_.has_separate_stores && next.actor != kActorMember) return true;
  if (rank > kDeputies) return false;
  if (rank == 0 || known_ms >= TakeOverDelayMs(rank)) return true;
  context_.Wake(KeyWake::kHint);
  return false;
}

// One member saw that all encrypt with the active key. Without that, every host with its own store
// would have to ask all others before it removes the old key.
std::vector<LivingMember> RotationDriver::WithSettled(std::vector<LivingMember> living,
                                                      const KeyRows& rows) const {
  const std::optional<KeyGossip::Sighting> settled = gossip_.reports().settled;
  const KeyRow* key = settled ? rows.FindLive(settled->id) : nullptr;
  if (key == nullptr) return living;
  const std::shared_ptr<const NodeView> view = context_.env.View();
  const int64_t age_ms = context_.env.SteadyMs() - settled->since_ms;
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
  if (survey_.IsOpen(first_ask_)) return true;
  const bool needs_answers = plan.asks || IsAboutReach(plan.blocked);
  const bool may_change = needs_answers || plan.step == RotationStep::kPrepare;
  // A member without a row may take keys from members, or may be a program that manages its own.
  const bool is_new = may_change && context_.sharing.WantsAnswers(context_.env.SteadyMs());
  const bool is_first = !std::exchange(has_asked_first_, needs_answers) && needs_answers;
  const bool is_stale = plan.asks && survey_.SinceLastAsk() >= context_.options.poll.count() / 2;
  if (!is_new && !is_first && !is_stale) return false;
  first_ask_ = survey_.Ask(survey_.QueryFor(rows));
  return first_ask_ != 0;
}

// A starting node does not list all live members yet. Its activation would cut off one that cannot
// read the shared table.
bool RotationDriver::AwaitsMemberList(const RotationPlan& plan, const ClusterRows& rows,
                                      const std::vector<LivingMember>& living) {
  if (plan.step != RotationStep::kActivate || context_.own_store) return false;
  if (context_.env.SteadyMs() - started_ms_ >= context_.MemberWaitMs(kFirstSyncWaitMs, 8))
    return false;
  const bool may_cut_off = std::ranges::any_of(rows.members, [&](const KeyMember& row) {
    return row.held.value_or(0) < plan.generation &&
           std::ranges::find(living, row.name, &LivingMember::name) == living.end();
  });
  if (may_cut_off) context_.Wake(KeyWake::kHint);
  return may_cut_off;
}

// ---- steps --------------------------------------------------------------------------------------

absl::StatusOr<KeyTable::Prepared> RotationDriver::Prepare(KeyTable& table,
                                                           KeyTable::PrepareParams params) {
  return AddKey(context_.orders.Attach(table, TableOrders::IfForeign::kDiscard), std::move(params));
}

absl::StatusOr<KeyTable::Prepared> RotationDriver::AddKey(KeyTable table,
                                                          KeyTable::PrepareParams params) {
  params.own_store = context_.has_separate_stores;
  std::optional<KeyId> drawn;
  params.before_row = [this, &drawn](const ClusterKey& key) {
    if (context_.keyring->NumberOf(key.id()) == 0) drawn = key.id();
    return context_.NoteMade(key);
  };
  const KeyPolicy policy = context_.keyring->policy();
  absl::StatusOr<KeyTable::Prepared> prepared = table.Prepare(policy, params);
  if (ErrorCode(prepared.status()) == codes::kRowChanged) {
    // Somebody wrote a key into the Systems row. That key comes first.
    SOTTO_RETURN_IF_ERROR(table.TakeExternal(policy, params.is_urgent));
    prepared = table.Prepare(policy, params);
  }
  // The key that came first is no replacement unless it is fresh.
  if (params.is_urgent && prepared.ok() && prepared->resumed &&
      context_.ledger.Verdict(prepared->id) != KeyMark::kNone) {
    params.replaces = prepared->id;
    prepared = table.Prepare(policy, params);
  }
  if (!prepared.ok() && drawn) context_.ForgetUnstored(*drawn, table);
  if (!prepared.ok()) return prepared;
  {
    const std::lock_guard lock(mutex_);
    made_ = prepared->id;
    context_.Wake(KeyWake::kNow);
  }
  if (!prepared->resumed) {
    ReportChange(context_.env,
                 absl::StrCat("started a key rotation to key ", ToString(prepared->id),
                              ", requested by ", params.actor));
  }
  return prepared;
}

absl::StatusOr<KeyTable::Prepared> RotationDriver::Replace(KeyTable& table,
                                                           const std::string& actor,
                                                           const std::vector<std::string>& skip) {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows,
                         context_.orders.Attach(table, TableOrders::IfForeign::kSkip).Read());
  context_.DropUncounted(&rows);
  const KeyRow* newest = rows.newest_usable();
  KeyTable::PrepareParams params{nullptr, true, actor};
  if (newest != nullptr && context_.ledger.Verdict(newest->id) == KeyMark::kNone) {
    return KeyTable::Prepared{newest->generation, newest->id, true};
  }
  if (newest != nullptr) {
    const RotationPlan plan = PlanReplacement(rows, survey_.Living(rows),
                                              context_.Sharing(/*for_operator=*/true), skip, {});
    SOTTO_RETURN_IF_ERROR(plan.blocked);
    params.replaces = newest->id;
    params.makes_room = params.is_urgent = true;
  }
  return Prepare(table, std::move(params));
}

absl::Status RotationDriver::DoStep(const RotationPlan& plan, const KeyRows& rows,
                                    const std::vector<LivingMember>& living, KeyTable& table) {
  const std::string& node = context_.options.node;
  uint64_t generation = plan.generation;
  std::string event = "key_removed";
  if (plan.step == RotationStep::kPrepare) {
    const KeyId newest = rows.newest_usable()->id;
    const bool is_stale = context_.ledger.Verdict(newest) != KeyMark::kNone;
    KeyTable::PrepareParams params{
        nullptr, true, absl::StrCat(is_stale ? "replacement (" : "schedule (", node, ")")};
    params.replaces = newest;
    params.makes_room = true;
    params.is_urgent = is_stale;
    const KeyTable attached = context_.orders.Attach(table, TableOrders::IfForeign::kRefuse);
    SOTTO_ASSIGN_OR_RETURN(const KeyTable::Prepared prepared, AddKey(attached, std::move(params)));
    generation = prepared.generation;
    event = "key_prepared";
  } else if (plan.step == RotationStep::kActivate) {
    KeyTable::ActivateParams params{
        generation,
        {},
        context_.options.rotation.retire_after_ms,
        absl::StrCat(RankAmong(living, node) == 0 ? "leader (" : "member (", node, ")")};
    // A member that has just answered that it holds the key needs no row that says so.
    for (const LivingMember& member : living) {
      if (member.held.value_or(0) < generation) params.must_hold.push_back(member.name);
    }
    SOTTO_RETURN_IF_ERROR(NumberManualKey(context_, *rows.Find(generation)));
    SOTTO_RETURN_IF_ERROR(table.Activate(context_.keyring->policy(), params));
    survey_.NoteActivated(rows.Find(generation)->id);
    context_.WarnIfRowShared(rows);
    event = "key_activated";
  } else {
    SOTTO_RETURN_IF_ERROR(table.Remove({generation,
                                        {},
                                        absl::StrCat("schedule (", node, ")"),
                                        context_.sharing.Get().apart,
                                        /*is_forced=*/true}));
    if (!context_.has_separate_stores)
      survey_.Ask({generation});  // wakes the members that share the table
    // If this member had to ask a large cluster, it shares the result, and the others need no turn.
    const bool has_asked = survey_.Answers().size() > living.size() / 2;
    const KeyRow& active = *rows.active();
    if (context_.has_separate_stores && living.size() > kUnpacedMembersMax && has_asked &&
        AllEncryptWith(active, WithSettled(living, rows), context_)) {
      survey_.Ask({.generation = active.generation, .settled = active.id});
    }
  }
  context_.env.Log(
      {LogLevel::kInfo, event, {{"generation", absl::StrCat(generation)}, {"why", plan.why}}});
  context_.Wake(KeyWake::kNow);
  return absl::OkStatus();
}

// Tells the members of an activation or a removal here, and then that all use the new key.
void RotationDriver::Announce(const KeyRows& rows, const std::vector<LivingMember>& living) {
  KeyQuery query = survey_.QueryFor(rows);
  if (survey_.HasNews()) {
    const bool is_urgent = query.use && query.removed.empty();
    if (is_urgent || survey_.SinceLastAsk() >= kKeyQueryTimeoutMs) survey_.Ask(query);
    context_.Wake(is_urgent ? KeyWake::kNotified : KeyWake::kHint);
    return;
  }
  if (!query.use || settled_ == query.use || !context_.has_separate_stores) return;
  const bool is_settled = std::all_of(living.begin(), living.end(), [&](const LivingMember& one) {
    return one.name == context_.options.node || one.sealing == query.generation;
  });
  if (!is_settled) {
    if (survey_.SinceLastAsk() >= kKeyQueryTimeoutMs) survey_.Ask(query);
    context_.Wake(KeyWake::kHint);
    return;
  }
  query.settled = query.use;
  if (survey_.Ask(query) != 0) settled_ = query.use;
}

}  // namespace sotto
