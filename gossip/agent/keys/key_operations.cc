#include "gossip/agent/keys/key_operations.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/agent_status.h"
#include "gossip/agent/certs/issuer_files.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/agent/keys/database/store_probe.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/member_limits.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"
#include "store/cluster_key.h"
#include "store/schema.h"

namespace sotto {
namespace {

// A progress display asks twice a second; the members are asked once.
constexpr Duration kAskAgain = Duration::Millis(900);
// How long one request waits for all its queries together. `sotto` gives it at least 15 s.
constexpr Duration kAnswersWithin = Duration::Seconds(12);
constexpr std::chrono::seconds kProbeWithin{1};
// Beyond this round trip, a probe before every request costs more time than it saves.
constexpr std::chrono::milliseconds kProbedRoundTripMax{40};
constexpr int64_t kRowsWithinMs = 3'000;
constexpr int64_t kImportWithinMs = 4'000;
// The status reports a refusal for this long.
constexpr int64_t kMismatchMs = 600'000;
// A running member writes its row at its first poll after this time.
constexpr double kRowRefreshS = 60;

std::string KekText(const std::string& value) {
  const std::optional<KekId> kek = WrappingKekOf(value);
  return kek ? ToString(*kek) : std::string();
}

// After a repair, the members that share the server need a moment to write their rows again.
void AwaitMemberRows(AgentEnv& env, KeyTable& table, KeySurvey& survey) {
  if (table.database().dialect() == SqlDialect::kSqlite) return;
  const Instant end = env.Now() + Duration::Millis(MemberWaitMs(env, kRowsWithinMs, 5));
  while (env.Now() < end) {
    const absl::StatusOr<ClusterRows> rows = table.Read();
    if (!rows.ok() || NotSharing(*rows, *survey.Living(*rows)).empty()) return;
    if (!env.Sleep(std::chrono::milliseconds(100))) return;
  }
}

// No member would get a key from a node that is locked out. As in health, an issuer never counts as
// locked out, because the other hosts can rejoin through it.
absl::Status CheckNotLockedOut(KeyReconciler& reconciler) {
  const KeyParts& parts = reconciler.parts();
  AgentStatus status;
  status.unix_ms = parts.env.UnixMs();
  status.view = parts.env.View();
  status.refusals = parts.env.Refusals();
  const std::optional<HealthNote> lockout = FindLockout(status, reconciler.FormerKeys());
  if (!lockout || MayHaveCaKey(parts.roster.options().state_dir)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kLockedOut, lockout->text);
}

bool IsNewestKeyStale(const KeyParts& parts, const KeyRows& rows) {
  const KeyRow* newest = rows.newest_usable();
  return newest != nullptr && parts.ledger.Verdict(newest->id) != KeyMark::kNone;
}

absl::Status CheckSystemsRow(const ClusterRows& rows, const std::string& cluster,
                             const KeyPolicy& policy) {
  SOTTO_RETURN_IF_ERROR(rows.row_status);
  SOTTO_ASSIGN_OR_RETURN(const SystemsKey found, KeyInSystems(rows, cluster, policy));
  if (found.known != nullptr && found.known->state == KeyState::kActive) return absl::OkStatus();
  const KeyId id = found.known != nullptr ? found.known->id : found.key->id();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kRowChanged,
                    absl::StrCat("the database table Systems holds the cluster key ", ToString(id),
                                 ", which was written manually and is not ACTIVE yet"));
}

// Whether the Systems row has a value that the reconciler has neither imported nor rejected.
bool HasUnseenUpdate(KeyReconciler& reconciler, const KeyRows& rows) {
  if (rows.active() == nullptr || !rows.row_status.ok() || !reconciler.Report().status.ok())
    return false;
  const absl::StatusOr<SystemsKey> found =
      KeyInSystems(rows, reconciler.keyring().cluster(), reconciler.keyring().policy());
  if (!found.ok() || found->known == nullptr) return true;
  return found->known->state != KeyState::kActive && !found->known->automatic;
}

// For a member that is not alive. It ran after its last report, until its state changed. This node
// may have learned of that change late, but a running member would have written its row again.
double SecondsSinceSeen(const KeyParts& parts, const MemberInfo& member,
                        const KeyHolderView& holder) {
  const double changed_s = static_cast<double>((parts.env.Now() - member.since).millis()) / 1e3;
  const double reported_s = holder.seen_s_ago.value_or(changed_s);
  const double refresh_s = kRowRefreshS + static_cast<double>(parts.options.poll.count()) / 1e3;
  return std::min(reported_s, std::max(changed_s, holder.in_store ? reported_s - refresh_s : 0));
}

}  // namespace

bool KeyOperations::Ask(const KeyRows& rows, bool is_news, Instant deadline) {
  const MutexLock lock(ask_mutex_);
  if (is_news) parts_.scheduler.Wake(KeyWake::kNow);
  const uint64_t active = rows.active() == nullptr ? 0 : rows.active()->generation;
  const std::pair table_state(active, rows.newest());
  // Answers from before a change of the table would show members as lagging.
  if (std::exchange(asked_about_, table_state) != table_state || is_news ||
      parts_.env.Now() - asked_ >= kAskAgain) {
    KeyQuery query = parts_.survey.QueryFor(rows);
    // A generation makes the members that share the table read it.
    if (is_news && query.generation == 0) query.generation = active;
    parts_.survey.Await(parts_.survey.Ask(query), deadline);
    asked_ = parts_.env.Now();
    return true;
  }
  const uint64_t open = parts_.survey.AnyOpen();
  parts_.survey.Await(open, deadline);
  return open != 0;
}

void KeyOperations::AskAndRecord(KeyTable& table, bool is_news, Instant deadline) {
  ClusterRows rows = table.Read().value_or(ClusterRows());
  if (Ask(rows, is_news, deadline)) rows = table.Read().value_or(ClusterRows());
  parts_.survey.RecordAnswers(rows, table);
}

bool KeyOperations::AdmitReaders(KeyTable& table, Instant deadline, ClusterRows* rows) {
  if (!parts_.probe.AdmitReaders(*rows, table, deadline)) return false;
  absl::StatusOr<ClusterRows> now = table.Read();
  if (!now.ok()) return false;
  *rows = *std::move(now);
  parts_.hosts.Observe(*rows).IgnoreError();  // the next step reports a failed write
  return true;
}

// ---- the overview -------------------------------------------------------------------------------

absl::StatusOr<KeyOverview> KeyOperations::Keys(bool ask, bool removed) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  KeyOverview out;
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  UpdateRoster(parts_.env, *view, &parts_.roster);
  out.cluster = parts_.keyring.cluster();
  out.store_url = parts_.database.display_url();
  out.leader = view->leader;
  out.retire_after_s = parts_.options.rotation.retire_after_ms / 1'000;
  const KeyReport report = reconciler_.Report();
  out.store = report.status;
  out.blocked = report.blocked;
  out.notes = report.row_notes;

  const bool is_away = parts_.store.is_down() && !report.status.ok();
  if (is_away) parts_.scheduler.Wake(KeyWake::kHint);
  absl::StatusOr<std::shared_ptr<KeyTable>> table =
      is_away ? absl::StatusOr<std::shared_ptr<KeyTable>>(report.status) : UsableTable();
  absl::StatusOr<ClusterRows> rows = table.ok() ? ReadShared(**table) : table.status();
  // After an SQL UPDATE of the key, the overview would look settled until the next poll.
  if (ask && rows.ok() && HasUnseenUpdate(reconciler_, *rows)) {
    const Instant end =
        std::min(deadline, parts_.env.Now() +
                               Duration::Millis(StepsWaitMs(parts_.database, kImportWithinMs)));
    do {
      parts_.scheduler.Wake(KeyWake::kNotified);
      if (!parts_.env.Sleep(std::chrono::milliseconds(200))) break;
      rows = ReadShared(**table);
    } while (rows.ok() && HasUnseenUpdate(reconciler_, *rows) && parts_.env.Now() < end);
    out.store = reconciler_.Report().status;
  }
  const ClusterRows none;
  // The answers may name a key that was added during the wait.
  if (ask && Ask(rows.ok() ? *rows : none, /*is_news=*/false, deadline) && rows.ok()) {
    rows = ReadShared(**table);
  }
  if (ask && rows.ok() && AdmitReaders(**table, deadline, &*rows)) rows = ReadShared(**table);
  if (rows.ok() && rows->keys.empty()) {
    out.store = CodedError(absl::StatusCode::kNotFound, codes::kKeyTableEmpty,
                           "the table ClusterKeys has no key for this cluster");
    AddHeldKeys(&out);
    AddMembers(*rows, &out);
  } else if (rows.ok()) {
    AddKeys(*rows, removed, &out);
    AddMembers(*rows, &out);
    DescribeDownHosts(*rows, &out);
    out.next_rotation_ms = NextRotationAt(*rows, parts_.options.rotation);
    AddObstacles(*rows, report, &out);
    parts_.row_watch.Refresh(*rows, &out.notes);
  } else {
    out.store = rows.status();
    AddHeldKeys(&out);
    AddMembers(ClusterRows(), &out);
  }
  AddUnmet(rows.ok() ? *rows : none, &out);
  return out;
}

void KeyOperations::AddUnmet(const ClusterRows& rows, KeyOverview* out) const {
  out->unmet = reconciler_.FindUnmet(rows);
  const KeyLedger& ledger = parts_.ledger;
  const KeyAnswers answers = parts_.survey.Answers();
  const std::set<std::string> programs = parts_.sharing.Programs();
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  for (const MemberInfo& member : view->members) {
    if (!IsLiving(member.state)) continue;
    const auto answer = answers.find(member.name);
    bool is_exposed = member.is_self && ledger.Verdict(view->sealing_key) != KeyMark::kNone;
    if (!member.is_self && answer != answers.end()) {
      const KeyClaim& claim = answer->second.claim;
      is_exposed = claim.is_exposed || ledger.Verdict(claim.sealing_id) != KeyMark::kNone;
    }
    if (is_exposed) out->exposed.push_back(member.name);
    if (!HasRequiredCapabilities(member) || programs.contains(member.name)) {
      out->cannot_confirm.push_back(member.name);
    }
  }
  if (ledger.HasLeak()) out->needing = parts_.cleanup.Needing(rows);
  // The reconciler can destroy the keys during Needing(). The lock-out consent then expires, so the
  // list includes hosts that the operator agreed to lock out.
  out->has_leaked_keys = ledger.HasLeak();
  if (!out->has_leaked_keys) out->needing.clear();
  const KeyLabels labels = ledger.labels();
  if (labels.leaks.size() > labels.OpenLeaks().size() ||
      !ledger.marks().With(KeyMark::kDestroyed).empty())
    out->unconfirmed = parts_.cleanup.Unconfirmed(rows);
}

// Reports what would block the next rotation, even before it is due.
void KeyOperations::AddObstacles(const ClusterRows& rows, const KeyReport& report,
                                 KeyOverview* out) const {
  absl::Status own_table = CheckOwnTable(rows, reconciler_.settings().rotation);
  own_table.Update(CheckOtherTables(parts_.shared_rows.Hosts(rows, parts_.survey.Answers())));
  out->remark = own_table.ok() ? report.remark : own_table;
  if (!own_table.ok() && !report.remark.ok()) {
    out->remark = CodedError(own_table.code(), ErrorCode(own_table),
                             absl::StrCat(own_table.message(), "; ", ErrorCode(report.remark), ": ",
                                          report.remark.message()));
  }
  absl::Status standing = reconciler_.CheckReach(rows);
  if (standing.ok()) standing = own_table;
  if (standing.ok()) return;
  out->next_rotation_ms = 0;
  if (out->blocked.ok()) out->blocked = standing;
}

void KeyOperations::AddKeys(const ClusterRows& rows, bool removed, KeyOverview* out) const {
  const NodeKeys ring = parts_.keyring.ring();
  const uint64_t sealed = parts_.env.CountFrames().frames_sealed;
  for (auto row = rows.keys.rbegin(); row != rows.keys.rend(); ++row) {
    if (row->state == KeyState::kRemoved && !removed) continue;
    KeyRowView view;
    view.generation = row->generation;
    view.id = row->id;
    view.state = absl::AsciiStrToLower(std::string(ToString(row->state)));
    view.kek = KekText(row->value);
    const NodeKey* held = ring.Find(row->id);
    if (held != nullptr) view.algorithm = held->key->algorithm();
    view.held_here = held != nullptr;
    view.seals_here = row->id == ring.sealing;
    if (view.seals_here) view.frames_sealed = sealed;
    view.created_ms = row->created_ms;
    view.activated_ms = row->activated_ms;
    view.retire_at_ms = row->retire_at_ms;
    view.actor = row->actor;
    view.automatic = row->automatic;
    out->keys.push_back(std::move(view));
  }
}

// Without the table: what this node has.
void KeyOperations::AddHeldKeys(KeyOverview* out) const {
  const NodeKeys ring = parts_.keyring.ring();
  for (const NodeKey& held : ring.keys) {
    KeyRowView view;
    view.generation = held.key->generation();
    view.id = held.key->id();
    view.seals_here = held.key->id() == ring.sealing;
    view.state = absl::AsciiStrToLower(std::string(ToString(ring.StateOf(held))));
    view.kek = KekText(held.wrapped);
    view.algorithm = held.key->algorithm();
    view.held_here = true;
    if (view.seals_here) view.frames_sealed = parts_.env.CountFrames().frames_sealed;
    out->keys.push_back(std::move(view));
  }
}

// A member with another database has no row here, so its last answer is kept while it is down.
KeyAnswers KeyOperations::Heard(const NodeView& view) {
  KeyAnswers answers = parts_.survey.Answers();
  const MutexLock lock(heard_mutex_);
  answers.merge(heard_);
  heard_ = std::move(answers);
  std::erase_if(heard_, [&view](const auto& answer) { return view.Find(answer.first) == nullptr; });
  return heard_;
}

void KeyOperations::AddMembers(const ClusterRows& rows, KeyOverview* out) {
  const KeyClaim own = parts_.gossip.OwnClaim(parts_.env.View()->sealing_key);
  const Roster::CensusRef census = parts_.roster.Get();
  const int64_t now_ms = parts_.env.UnixMs();
  std::map<std::string, KeyHolderView> holders;
  for (const KeyMember& row : rows.members) {
    KeyHolderView& holder = holders[row.name];
    holder.held = row.held;
    holder.sealing = row.sealing;
    holder.trouble = row.trouble;
    holder.seen_s_ago = std::max<double>(0, static_cast<double>(now_ms - row.last_seen_ms) / 1e3);
    holder.in_store = true;
  }
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  const KeyAnswers heard = Heard(*view);
  for (const std::string& name : parts_.cleanup.WouldLockOut(rows)) {
    if (!census->gone.contains(name)) holders[name];
  }
  for (const MemberInfo& member : view->members) {
    const bool is_unmet =
        member.state == MemberState::kLeft && !member.is_self && !census->Knows(member.name);
    const bool is_gone =
        member.state == MemberState::kForgotten || census->gone.contains(member.name) || is_unmet;
    if (is_gone && !holders.contains(member.name)) continue;
    KeyHolderView& holder = holders[member.name];
    holder.state = member.state;
    const auto answer = heard.find(member.name);
    const KeyClaim* claim = nullptr;
    if (member.is_self) {
      claim = &own;
      holder.seen_s_ago = 0;
      holder.key_drops = parts_.env.CountFrames().key_drops;
      holder.answered = true;
    } else if (answer != heard.end()) {
      const int64_t age_ms = now_ms - answer->second.at_ms;
      holder.answered = age_ms < kKeyAnswerFreshMs;
      if (!holder.answered && holder.in_store) continue;  // its row is newer
      claim = &answer->second.claim;
      holder.seen_s_ago = static_cast<double>(age_ms) / 1e3;
      if (holder.answered) holder.key_drops = claim->key_drops;
    }
    if (claim == nullptr) continue;
    AddClaim(*claim, rows, &holder);
    holder.has_schedule = claim->has_schedule;
    // A limited host cannot make the status promise that no rotation happens.
    if (holder.has_schedule.has_value() && !member.is_self && IsLimitedMember(*view, member))
      holder.has_schedule = true;
    if (!holder.answered) continue;
    for (const KekId& kek : claim->keks) holder.keks.push_back(ToString(kek));
  }
  for (const std::string& name : parts_.hosts.Down(rows)) holders[name];
  for (const MemberInfo& member : view->members) {
    if (member.state == MemberState::kAlive || !holders.contains(member.name)) continue;
    holders[member.name].seen_s_ago = SecondsSinceSeen(parts_, member, holders[member.name]);
  }
  for (auto& [name, holder] : holders) {
    holder.name = name;
    out->members.push_back(std::move(holder));
  }
}

// A host that has left this database and has no row there plays no part in a key change.
void KeyOperations::DescribeDownHosts(const ClusterRows& rows, KeyOverview* out) const {
  const std::set<std::string> in_database = parts_.cleanup.InDatabase(rows);
  const std::set<std::string> left = parts_.roster.Get()->left;
  std::erase_if(out->members, [&](const KeyHolderView& member) {
    return !member.in_store && in_database.contains(member.name) && left.contains(member.name);
  });
  for (KeyHolderView& member : out->members) member.in_store |= in_database.contains(member.name);
  const std::set<std::string> names = parts_.cleanup.WouldLockOut(rows);
  out->would_lock_out.emplace(names.begin(), names.end());
}

// ---- the steps ----------------------------------------------------------------------------------

absl::StatusOr<std::shared_ptr<KeyTable>> KeyOperations::UsableTable() const {
  const absl::Status status = reconciler_.Report().status;
  if (ErrorCode(status) == codes::kEvicted) return status;
  const bool was_away = parts_.store.is_down() && IsRetryable(status, RetryWithin::kService);
  if (was_away) parts_.scheduler.Wake(KeyWake::kNow);
  const bool is_near_server = parts_.database.dialect() != SqlDialect::kSqlite &&
                              parts_.database.round_trip() <= kProbedRoundTripMax;
  if (was_away || is_near_server) {
    // A short probe tells whether the server is down, without the usual retries.
    const absl::Status probe =
        ReadSchemaVersion(parts_.database, std::chrono::steady_clock::now() + kProbeWithin)
            .status();
    if (was_away && !probe.ok()) return status;
    if (IsServerDown(probe)) return probe;
  }
  return parts_.store.Table();
}

absl::StatusOr<ClusterRows> KeyOperations::ReadShared(KeyTable& table) const {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table.Read());
  parts_.hosts.DropUncounted(&rows);
  reconciler_.CorrectKeyTimes(&rows);
  return rows;
}

absl::StatusOr<PrepareOutcome> KeyOperations::Describe(const KeyTable::Prepared& prepared,
                                                       const KeyRows& before, KeyTable& table,
                                                       Instant deadline) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterRows rows, table.Read());
  PrepareOutcome out;
  out.generation = prepared.generation;
  out.id = prepared.id;
  out.resumed = prepared.resumed;
  // The daemons may have activated the new key by now.
  for (const KeyRow& row : rows.keys) {
    if (row.generation >= prepared.generation || row.activated_ms == 0) continue;
    out.active_generation = row.generation;
    out.active_id = row.id;
  }
  if (const KeyRow* next = rows.Find(out.generation)) out.kek = KekText(next->value);
  for (const KeyRow& key : before.keys) {
    const bool was_kept = key.state == KeyState::kRetired && key.retire_at_ms > table.Now();
    if (was_kept && rows.FindLive(key.id) == nullptr) out.removed_early.push_back(key.id);
  }
  Ask(rows, /*is_news=*/true, deadline);
  return out;
}

absl::Status KeyOperations::CheckPlannedRotation(KeyTable& table,
                                                 const std::vector<std::string>& skip,
                                                 Instant deadline, ClusterRows* rows) {
  SOTTO_RETURN_IF_ERROR(CheckNotLockedOut(reconciler_));
  // The answers tell who cannot receive keys.
  Ask(*rows, /*is_news=*/false, deadline);
  if (reconciler_.CheckReach(*rows, skip).ok()) return absl::OkStatus();
  Ask(*rows, /*is_news=*/true, deadline);
  AdmitReaders(table, deadline, rows);
  return reconciler_.CheckReach(*rows, skip);
}

absl::Status KeyOperations::CheckRotation(bool is_leaked, const std::vector<std::string>& skip) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  SOTTO_RETURN_IF_ERROR(
      CheckGroupRule(view->rules, view->group, Permission::kAdminister, "change the cluster key"));
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table->Read());
  if (is_leaked) {
    Ask(rows, /*is_news=*/false, deadline);
    AdmitReaders(*table, deadline, &rows);
  } else {
    SOTTO_RETURN_IF_ERROR(CheckPlannedRotation(*table, skip, deadline, &rows));
  }
  return parts_.driver.Rehearse(*table, is_leaked || IsNewestKeyStale(parts_, rows), skip);
}

absl::StatusOr<PrepareOutcome> KeyOperations::PrepareKey(const PrepareOrder& order) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table->Read());
  SOTTO_RETURN_IF_ERROR(CheckPlannedRotation(*table, order.skip, deadline, &rows));
  SOTTO_ASSIGN_OR_RETURN(
      const KeyTable::Prepared prepared,
      IsNewestKeyStale(parts_, rows)
          ? parts_.driver.Replace(*table, order.actor, order.skip)
          : parts_.driver.Prepare(*table, {nullptr, order.automatic, order.actor}));
  return Describe(prepared, rows, *table, deadline);
}

absl::StatusOr<PrepareOutcome> KeyOperations::ReplaceKey(const ReplaceOrder& order) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  if (const absl::Status status = reconciler_.Report().status;
      ErrorCode(status) == codes::kEvicted) {
    return status;
  }
  if (order.leaked) {
    SOTTO_RETURN_IF_ERROR(parts_.cleanup.Begin({order.lock_out.begin(), order.lock_out.end()}));
  }
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  // One failed read ends the request, before further calls wait for their deadlines too.
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table->Read());
  // The members get the order before the new key.
  Ask(rows, /*is_news=*/true, deadline);
  AdmitReaders(*table, deadline, &rows);
  SOTTO_ASSIGN_OR_RETURN(const KeyTable::Prepared prepared,
                         parts_.driver.Replace(*table, order.actor, order.skip));
  return Describe(prepared, rows, *table, deadline);
}

absl::Status KeyOperations::ActivateKey(const ActivateOrder& order) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, ReadShared(*table));
  RotationDriver::Activation activation{
      .generation = order.generation, .actor = order.actor, .skip = order.skip};
  if (order.retire_after_s) activation.retire_after_ms = *order.retire_after_s * 1'000;
  // If two databases got a key at the same time, the newer key wins.
  if (const KeyRow* next = rows.next();
      next != nullptr && parts_.sharing.mode() == DatabaseMode::kSeparate) {
    activation.generation = std::max(order.generation, next->generation);
  }
  std::vector<LivingMember> living = *parts_.survey.Living(rows);
  while (parts_.driver.AwaitsMemberList(activation, rows, living) && parts_.env.Now() < deadline &&
         parts_.env.Sleep(std::chrono::milliseconds(100))) {
    living = *parts_.survey.Living(rows);
  }
  if (!Lacking(rows, living, activation.generation).empty()) {
    AskAndRecord(*table, /*is_news=*/false, deadline);
    SOTTO_ASSIGN_OR_RETURN(rows, ReadShared(*table));
    living = *parts_.survey.Living(rows);
  }
  SOTTO_RETURN_IF_ERROR(parts_.driver.Activate(activation, rows, living, *table));
  Ask(table->ReadWith({}).value_or(KeyRows()), /*is_news=*/true, deadline);
  return absl::OkStatus();
}

// Known members that have no row here: they have another store, and only their own word tells what
// they seal with.
absl::Status KeyOperations::CheckUnsharedNeed(const ClusterRows& rows,
                                              const RemoveOrder& order) const {
  const KeyAnswers answers = parts_.survey.Answers();
  std::vector<std::string> needed;
  std::vector<std::string> known = parts_.hosts.Down(rows);
  for (const auto living = parts_.survey.Living(rows); const LivingMember& member : *living)
    known.push_back(member.name);
  std::sort(known.begin(), known.end());
  const std::set<std::string> in_database = parts_.cleanup.InDatabase(rows);
  for (const std::string& name : known) {
    const bool counts = name != parts_.options.node && rows.FindMember(name) == nullptr;
    if (!counts || in_database.contains(name) || absl::c_linear_search(order.lock_out, name))
      continue;
    const auto answer = answers.find(name);
    const KeyRow* sealing =
        answer == answers.end() ? nullptr : rows.FindLive(answer->second.claim.sealing_id);
    if (sealing == nullptr || sealing->generation <= order.generation) needed.push_back(name);
  }
  if (needed.empty()) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyStillNeeded,
      absl::StrCat(absl::StrJoin(needed, ", "),
                   " may still encrypt with the cluster key of generation ", order.generation));
}

absl::Status KeyOperations::TryRemove(KeyTable& table, const RemoveOrder& order) {
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table.Read());
  const std::set<std::string> uncounted = parts_.hosts.Uncounted(rows);
  rows.DropMembers(uncounted);
  const KeyRow* row = rows.Find(order.generation);
  const bool was_used = row != nullptr && row->activated_ms != 0;
  if (row != nullptr && row->state == KeyState::kRetired) {
    SOTTO_RETURN_IF_ERROR(CheckUnsharedNeed(rows, order));
  }
  SOTTO_RETURN_IF_ERROR(table.Remove({order.generation, order.lock_out, order.actor, uncounted}));
  if (row == nullptr) return absl::OkStatus();
  // The schedule lets a host that was down trade this key for the new one. An operator ends that.
  parts_.survey.NoteRemoved(row->id);
  if (was_used || row->state == KeyState::kRetired) return parts_.cleanup.Destroy({row->id});
  parts_.keyring.ForgetSecretOf(row->id);
  return absl::OkStatus();
}

absl::Status KeyOperations::RemoveKey(const RemoveOrder& order) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  SOTTO_RETURN_IF_ERROR(table->Read().status());
  // A live member's row may be older than what it does.
  AskAndRecord(*table, /*is_news=*/false, deadline);
  absl::Status status = TryRemove(*table, order);
  if (ErrorCode(status) == codes::kKeyStillNeeded) {
    AskAndRecord(*table, /*is_news=*/true, deadline);
    status = TryRemove(*table, order);
  }
  SOTTO_RETURN_IF_ERROR(status);
  AskAndRecord(*table, /*is_news=*/true, deadline);
  return absl::OkStatus();
}

absl::StatusOr<std::vector<KeyEvent>> KeyOperations::KeyHistory(uint64_t limit) {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  return table->History(limit);
}

// ---- verify -------------------------------------------------------------------------------------

// Members refuse this node for its key, and none takes it in: the store is not to be set to what is
// held here.
absl::Status KeyOperations::CheckNotSplit() const {
  const std::shared_ptr<const NodeView> view = parts_.env.View();
  if (!IsAlone(*view)) return absl::OkStatus();
  const std::vector<Refusal> refusals = parts_.env.Refusals();
  const auto last = std::find_if(refusals.rbegin(), refusals.rend(), [&](const Refusal& refusal) {
    return DiffersFromPeerKey(*view, refusal) &&
           parts_.env.UnixMs() - refusal.unix_ms < kMismatchMs;
  });
  if (last == refusals.rend()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyMismatch, last->message);
}

absl::StatusOr<std::vector<KeyCheck>> KeyOperations::VerifyKeys(bool repair,
                                                                const std::string& actor) {
  const Instant deadline = parts_.env.Now() + kAnswersWithin;
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, UsableTable());
  bool repaired = false;
  const absl::Status not_split = CheckNotSplit();
  if (repair && not_split.ok()) {
    const absl::Status status = parts_.repair.Restore(*table, actor);
    repaired = status.ok();
    if (!status.ok() && ErrorCode(status) != codes::kKeyState) return status;
    if (repaired) {
      AskAndRecord(*table, /*is_news=*/true, deadline);
      AwaitMemberRows(parts_.env, *table, parts_.survey);
    }
  }
  // A member with another database reports its keys by id.
  AskAndRecord(*table, /*is_news=*/false, deadline);
  SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, table->Read());
  AdmitReaders(*table, deadline, &rows);
  std::vector<KeyCheck> checks;
  const auto add = [&](std::string name, absl::Status status) {
    checks.push_back({std::move(name), std::move(status), false});
  };
  add("the other members accept this node's key", not_split);
  const KeyRow* active = rows.active();
  add("the table has exactly one ACTIVE key",
      active != nullptr ? absl::OkStatus()
                        : CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyState,
                                     "the table ClusterKeys must have exactly one ACTIVE key"));
  add("the table is as new as this node's keys",
      IsBehind(rows, parts_.keyring.generation_seen())
          ? Rollback(rows, parts_.keyring.generation_seen())
          : absl::OkStatus());
  for (const KeyRow& row : rows.keys) {
    if (row.state == KeyState::kRemoved) continue;
    absl::StatusOr<ClusterKeyRef> key = KeyOfRow(row, table->cluster(), parts_.keyring.policy());
    absl::Status status = key.ok() ? SelfTestKey(**key) : key.status();
    add(absl::StrCat("generation ", row.generation, " (", ToString(row.id),
                     ") passes an encryption test"),
        std::move(status));
  }
  add(absl::StrCat("the row ", rows.row, " holds the ACTIVE key"),
      CheckSystemsRow(rows, table->cluster(), parts_.keyring.policy()));
  add("the keys were not moved to another store", CheckNotMoved(rows));
  const std::vector<LivingMember> living = *parts_.survey.Living(rows);
  // SQLite files are separate by design.
  if (!parts_.sharing.is_file()) {
    const absl::Status reach = reconciler_.CheckReach(rows);
    checks.push_back(parts_.probe.Verify(living, NotSharing(rows, living), deadline));
    if (checks.back().status.ok() && !reach.ok()) checks.back() = {kSharedStoreCheck, reach};
  }
  add("every live member holds the ACTIVE key", [&]() -> absl::Status {
    const std::vector<std::string> names =
        active == nullptr ? std::vector<std::string>() : Lacking(rows, living, active->generation);
    if (names.empty()) return absl::OkStatus();
    return CodedError(
        absl::StatusCode::kFailedPrecondition, codes::kKeyNotSpread,
        absl::StrCat(absl::StrJoin(names, ", "), names.size() == 1 ? " lacks" : " lack",
                     " generation ", active->generation));
  }());
  if (repaired) {
    checks.insert(checks.begin(),
                  {"the table and the Systems row were restored from this node's keys",
                   absl::OkStatus(), true});
  }
  return checks;
}

}  // namespace sotto
