#include "gossip/agent/keys/key_reconciler.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/agent/keys/key_invariants.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/pending_writes.h"
#include "store/files/state_directory.h"
#include "store/schema.h"
#include "store/systems_table.h"

namespace sotto {
namespace {

// A time further ahead than this was written by a wrong clock.
constexpr int64_t kFutureMs = 3'600'000;
// A live member writes its row at least this often.
constexpr int64_t kRowLifeMs = 180'000;
constexpr int64_t kRepairWithinMs = 5'000;
constexpr int64_t kDestroyWithinMs = 10'000;
// Database::Transact extends a deadline by this many round trips.
constexpr int kExtraRoundTrips = 20;

std::string KekOf(const NodeKeys& ring) {
  const NodeKey* key = ring.Find(ring.sealing);
  const std::optional<KekId> kek = key == nullptr ? std::nullopt : WrappingKekOf(key->wrapped);
  return kek ? ToString(*kek) : std::string();
}

absl::Status RemarkOn(const KeyRows& rows) {
  if (rows.same_key.empty()) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyOfTwoClusters,
      absl::StrCat("the cluster ", absl::StrJoin(rows.same_key, ", "),
                   " in this database uses the same key. Members of either cluster can decrypt the "
                   "other's traffic, and a key change affects both"));
}

// Another writer came first. The next step sees its change.
absl::Status UnlessRaced(const absl::Status& status) {
  return ErrorCode(status) == codes::kRowChanged ? absl::OkStatus() : status;
}

// Fills an empty key table from the Systems row. A node that ran without the table may still use
// the row's previous key. TableRepair then stores that key, and the cluster rotates to the new one.
absl::Status AdoptSystemsKey(KeyTable& table, const LocalKeyring& keyring,
                             const std::string& node) {
  const KeyPolicy policy = keyring.policy();
  const bool has_used_table = !keyring.lineage().ids().empty();
  if (has_used_table) return table.Adopt(policy, node);
  const KeyId in_use = keyring.ring().sealing;
  const auto check_row = [&](SqlTransaction& /*sql*/, const KeyRows& rows, bool /*is_locked*/) {
    const absl::StatusOr<ClusterKeyRef> key = ParseClusterKey(rows.value, table.cluster(), policy);
    if (!rows.keys.empty() || !key.ok() || (*key)->id() == in_use) return absl::OkStatus();
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyChanged,
                      absl::StrCat("the database row ", rows.row,
                                   " holds a new key. The rotation starts once a member has stored "
                                   "the current key in the table ClusterKeys"));
  };
  return table.With(check_row).Adopt(policy, node);
}

void CheckOneActiveKey(const KeyParts& parts, const KeyRows& rows) {
  if (!AreKeyInvariantsObserved() || rows.keys.empty()) return;
  CheckKeyInvariant({key_invariants::kOneActiveKey,
                     std::ranges::count(rows.keys, KeyState::kActive, &KeyRow::state) <= 1,
                     parts.options.node});
}

void CheckGenerationSaved(const KeyParts& parts) {
  if (!AreKeyInvariantsObserved() || parts.options.state == nullptr) return;
  CheckKeyInvariant({key_invariants::kGenerationSaved,
                     parts.options.state->key_generation() >= parts.keyring.generation_seen(),
                     parts.options.node});
}

// The ledger never destroys the key in use, whatever its mark says.
void CheckDestroyedKeysGone(const KeyParts& parts) {
  if (!AreKeyInvariantsObserved()) return;
  const std::shared_ptr<const NodeView> view = parts.env.View();
  for (const KeyId id : parts.ledger.marks().With(KeyMark::kDestroyed)) {
    if (id == view->sealing_key) continue;
    CheckKeyInvariant({key_invariants::kDestroyedKeyGone, std::ranges::count(view->keys, id) == 0,
                       parts.options.node, ToString(id)});
  }
}

}  // namespace

KeyReconciler::KeyReconciler(KeyOptions options, AgentEnv* env, Roster* roster,
                             KeyScheduler* scheduler)
    : options_(std::move(options)), env_(*env), parts_{options_, env_, *roster, *scheduler} {
  parts_.ledger.NoteDamage(parts_.roster.damage());
  parts_.ledger.NoteDamage(parts_.sharing.damage());
  const std::string& state_dir = parts_.roster.options().state_dir;
  if (parts_.ledger.had_history() && !state_dir.empty() && !Roster::Exists(state_dir)) {
    parts_.ledger.NoteDamage(
        absl::DataLossError(StateDirectory(state_dir).PathOf(StateFile::kRoster) + " is missing"));
  }
  // From now on each of the files proves that the others existed. A step reports a failure.
  if (parts_.ledger.Save().ok()) parts_.roster.Save().IgnoreError();
  scheduler->Add(this);
  report_.status = options_.table_status;
  if (report_.status.ok()) report_.last_read_ms = env->UnixMs();  // the start has read the table
  report_.from_cache = options_.from_cache;
  report_.kek = KekOf(parts_.keyring.ring());
}

KeyReport KeyReconciler::Report() const {
  const MutexLock lock(mutex_);
  return report_;
}

// ---- one step -----------------------------------------------------------------------------------

void KeyReconciler::Step() {
  kKeyThread.Assume();
  const Instant begun = env_.Now();
  BeginStep();
  const absl::StatusOr<std::shared_ptr<KeyTable>> opened = parts_.store.Table();
  KeyTable* const table = opened.ok() ? opened->get() : nullptr;
  TableRead loaded = opened.ok() ? ReadTable(*table) : TableRead{opened.status()};
  if (loaded.read) {
    MaintainRows(&loaded.rows, *table);
    SwitchKeys(loaded.rows, *table);
    AdvanceKeyChange(loaded, *table);
    parts_.store.set_down(false);
  } else {
    ContinueWithoutTable(&loaded, table);
  }
  SaveState(loaded);
  FinishStep(loaded, table, begun);
}

void KeyReconciler::BeginStep() {
  write_status_ = absl::OkStatus();
  UpdateIdentity();
  ApplyLedger(StepPoint::kApplyAtBegin);
}

bool KeyReconciler::ApplyLedger(StepPoint point, bool is_needed) {
  order_.Pass(point);
  const bool has_changed = is_needed && parts_.ledger.ApplyToKeyring();
  if (has_changed) refresh_due_ = true;
  return has_changed;
}

absl::Status KeyReconciler::SaveLedger(StepPoint point, bool is_needed) {
  order_.Pass(point);
  return is_needed ? parts_.ledger.Save() : absl::OkStatus();
}

// ---- reading the table --------------------------------------------------------------------------

// Exchanges the orders with the table, and only then takes its keys.
TableRead KeyReconciler::LoadKeys(KeyTable& table) {
  using IfForeign = TableOrders::IfForeign;
  TableRead loaded;
  absl::StatusOr<KeyRows> rows =
      parts_.orders.AttachForOrders(table, IfForeign::kSkip).ReadWith(parts_.sampler.NextQuery());
  if (!rows.ok()) {
    loaded.status = rows.status();
    return loaded;
  }
  CheckOneActiveKey(parts_, *rows);
  parts_.sampler.OnRead(*rows);
  parts_.repair.KeepOwnRow(&*rows, table);
  UpdateTableOrders(*rows, table);
  ApplyLedger(StepPoint::kApplyOrders);
  loaded.status = parts_.repair.Check(*rows);
  if (!loaded.status.ok()) {
    loaded.rows = *std::move(rows);
    return loaded;
  }
  loaded = JudgeKeys(*std::move(rows));
  ApplyLedger(StepPoint::kApplyJudgedKeys, /*is_needed=*/loaded.ring_changed);
  refresh_due_ = refresh_due_ || loaded.ring_changed;
  return loaded;
}

// The read has given this node the table's orders. This gives the table the orders that it lacks.
void KeyReconciler::UpdateTableOrders(const KeyRows& rows, KeyTable& table) {
  using IfForeign = TableOrders::IfForeign;
  order_.Pass(StepPoint::kReadOrders);
  if (parts_.orders.is_table_behind()) {
    ForgetRevoked(rows, table);
    // A node that sees a majority knows every CA of the cluster.
    const IfForeign if_foreign =
        parts_.hosts.SeesMajority() ? IfForeign::kDiscardOnce : IfForeign::kSkip;
    write_status_.Update(parts_.orders.AttachForOrders(table, if_foreign).RunHook());
  } else {
    parts_.evicted_rows.Observe(rows, parts_.roster, env_.UnixMs());
  }
}

TableRead KeyReconciler::JudgeKeys(KeyRows rows) {
  order_.Pass(StepPoint::kJudgeKeys);
  return parts_.keyring.Judge(std::move(rows));
}

// A member that lacked the eviction may have updated these rows, so they prove no access.
void KeyReconciler::ForgetRevoked(const KeyRows& rows, KeyTable& table) {
  std::vector<KeyMember> members = rows.seen_members();
  MemberQuery unread;
  for (const std::string& name : parts_.evicted_rows.Names()) {
    if (!rows.LookUpMember(name).has_value()) unread.names.insert(name);
  }
  if (!unread.names.empty()) {
    const KeyRows more = table.ReadWith(unread).value_or(KeyRows());
    members.insert(members.end(), more.seen_members().begin(), more.seen_members().end());
  }
  for (const KeyMember& row : members) {
    if (row.name != options_.node && IsRevoked(parts_.roster.FateOf(row.name)))
      table.ForgetMember(row.name).IgnoreError();
  }
}

TableRead KeyReconciler::ReadTable(KeyTable& table) {
  TableRead loaded = LoadKeys(table);
  if (parts_.repair.AwaitsDataLoad(&loaded, table)) return loaded;
  const auto read_again = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) {
    loaded = LoadKeys(table);
  };
  if (ErrorCode(loaded.status) == codes::kKeyTableEmpty) {
    loaded.read = false;
    loaded.status = AdoptSystemsKey(table, parts_.keyring, options_.node);
    if (loaded.status.ok()) read_again();
  }
  // After the last confirmation all members repair at once, so another one may have been faster.
  const bool is_confirmed =
      store_log_.code() == codes::kStoreExposed && parts_.access.Lost().empty();
  if (parts_.repair.Run(loaded, table) || is_confirmed) read_again();
  if (parts_.repair.AwaitsConfirmation(&loaded) || !loaded.read) return loaded;
  ObserveMembers(loaded.rows);
  if (parts_.sharing.mode() != DatabaseMode::kShared && StoreTakenKeys(loaded.rows.newest(), table))
    read_again();
  const std::optional<ClusterRows> all = ClusterRows::IfComplete(loaded.rows);
  if (loaded.read && all && parts_.survey.RecordAnswers(*all, table)) read_again();
  if (loaded.read && loaded.status.ok()) {
    const absl::StatusOr<bool> removed = parts_.cleanup.RemoveDestroyed(loaded.rows, table);
    write_status_.Update(removed.status());
    if (removed.value_or(false)) read_again();
  }
  if (loaded.read && loaded.status.ok()) parts_.repair.LogSkippedKeys(loaded.rows);
  if (loaded.read && loaded.external) FollowSystemsRow(&loaded, table);
  return loaded;
}

void KeyReconciler::ObserveMembers(const KeyRows& rows) {
  write_status_.Update(parts_.hosts.Observe(rows));
  const Roster::CensusRef census = parts_.roster.Get();
  if (census->dead.empty()) parts_.ledger.OnCaughtUp(census->live.empty() && census->left.empty());
  // If every node asked at each join, every member would answer every other. So a node asks ahead
  // of a key change only where the rows do not show who shares its store.
  const bool rows_tell = parts_.sharing.is_file() && !parts_.sharing.HasUnsure();
  if (!rows_tell && parts_.sharing.WantsAnswers(env_.SteadyMs())) parts_.survey.Ask({});
}

// A key from a member is in this store before the node reports that it holds the key.
bool KeyReconciler::StoreTakenKeys(uint64_t newest, KeyTable& table) {
  absl::Status status;
  const std::vector<NodeKey> taken = parts_.keyring.TakenKeys();
  for (const NodeKey& key : taken) {
    KeyTable::TakeOverParams params{key.key, key.automatic, newest++};
    params.before_row = [this, &key](const ClusterKey& /*stored*/)
                            ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread) {
                              SOTTO_RETURN_IF_ERROR(parts_.keyring.NoteStored(key));
                              order_.Pass(StepPoint::kNumberTakenKey);
                              return SaveLedger(StepPoint::kSaveTakenKey);
                            };
    status.Update(parts_.orders.Attach(table, TableOrders::IfForeign::kSkip)
                      .TakeOver(parts_.keyring.policy(), params));
  }
  if (ErrorCode(status) == codes::kKeyReturns) return false;  // the keyring drops such a key
  if (!status.ok()) {
    parts_.keyring.KeepTaken();
    parts_.scheduler.Wake(KeyWake::kHint);
  }
  taken_log_.Report(env_, "key_not_stored", UnlessRaced(status), LogLevel::kError);
  // The read of a moved table already reports STORE_MOVED, which has the right advice.
  if (ErrorCode(status) != codes::kStoreMoved) write_status_.Update(UnlessRaced(status));
  return !taken.empty() && status.ok();
}

// Somebody has written a new key into the Systems row.
void KeyReconciler::FollowSystemsRow(TableRead* loaded, KeyTable& table) {
  if (parts_.sharing.WantsAnswers(env_.SteadyMs())) parts_.survey.Ask({});
  const std::optional<ClusterRows> all = ClusterRows::IfComplete(loaded->rows);
  if (!all || parts_.survey.AnyOpen() != 0) return;
  if (const absl::Status reach = CheckReach(*all); !reach.ok()) {
    loaded->status = WithContext(
        reach, absl::StrCat("the row ", loaded->rows.row, " holds a new key, which is not used"));
    return;
  }
  // The new value would otherwise block an urgent replacement, or a rotation that has begun.
  const bool is_urgent = loaded->rows.next() != nullptr ||
                         parts_.ledger.Verdict(parts_.keyring.ring().sealing) != KeyMark::kNone;
  loaded->status = parts_.driver.ImportSystemsKey(table, is_urgent);
  if (!loaded->status.ok()) return;
  env_.Log({LogLevel::kInfo,
            "key_written_by_hand",
            {{"row", loaded->rows.row}, {"store", table.database().display_url()}}});
  *loaded = LoadKeys(table);
}

// ---- without the table --------------------------------------------------------------------------

void KeyReconciler::ContinueWithoutTable(TableRead* loaded, KeyTable* table) {
  parts_.sampler.set_reads_all(false);  // no key can change
  const bool is_row_alone = IsNotAllowed(loaded->status);
  if (is_row_alone) loaded->status = ReadSystemsRowOnly();
  parts_.keyring.NoteTrouble(loaded->status);
  if (options_.cache != nullptr) options_.cache->Prune(parts_.keyring.ring(), loaded->status);
  InstallKeys(StepPoint::kInstallWithoutTable);
  // The key change after the confirmation needs a row of every member.
  if (table != nullptr && ErrorCode(loaded->status) == codes::kStoreExposed)
    Acknowledge(loaded->rows, *table);
  parts_.store.set_down(!is_row_alone || !loaded->status.ok());
}

// For a database role that may not create sotto's tables. A change of the Systems row is only
// reported, because no node could tell when all have the new key.
absl::Status KeyReconciler::ReadSystemsRowOnly() {
  SystemsTable table(options_.database);
  SOTTO_ASSIGN_OR_RETURN(const StoredKey stored,
                         LoadClusterKey(table, options_.cluster, parts_.keyring.policy()));
  parts_.ledger.NoteRowKey(stored.key->id());
  const NodeKeys ring = parts_.keyring.ring();
  const NodeKey* key = ring.Find(ring.sealing);
  if (key != nullptr && key->key->secret() == stored.key->secret()) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyChanged,
      absl::StrCat("the database row ", stored.row, " holds the key ", ToString(stored.key->id()),
                   ", but this node encrypts with ", ToString(ring.sealing),
                   ". The key cannot be changed while the database lacks sotto's own tables"));
}

// ---- with the table -----------------------------------------------------------------------------

void KeyReconciler::MaintainRows(KeyRows* rows, KeyTable& table) {
  parts_.provenance.Load(*rows, table).IgnoreError();  // the next step tries again
  DropExpiredRows(*rows, table);
  retention_log_.Report(env_, "retention_not_applied", parts_.driver.ApplyRetention(rows, table),
                        LogLevel::kWarn);
  CorrectKeyTimes(rows);
  const std::optional<KeyGossip::Sighting> in_use = parts_.gossip.reports().in_use;
  if (parts_.removals.Apply(in_use ? std::optional(in_use->id) : std::nullopt, rows, table)) {
    refresh_due_ = true;
  }
  const std::optional<KeyGossip::Sighting> announced = parts_.gossip.reports().announced;
  if (announced && parts_.keyring.DropUnnumbered(announced->id)) refresh_due_ = true;
  order_.Pass(StepPoint::kRemoveKeys);
}

void KeyReconciler::SwitchKeys(const KeyRows& rows, KeyTable& table) {
  write_status_.Update(SaveLedger(StepPoint::kSaveBeforeSwitch, /*is_needed=*/refresh_due_));
  CacheBeforeSwitch();
  // A full disk must not keep the node from following the other members.
  if (refresh_due_ && write_status_.ok()) CheckGenerationSaved(parts_);
  InstallKeys(StepPoint::kInstall);
  if (options_.cache != nullptr) options_.cache->Note(parts_.keyring.ring());
  AcknowledgeInstalled(rows, table);
}

// A key that is only added must not wait for the cache, because the other members wait for it.
void KeyReconciler::CacheBeforeSwitch() {
  order_.Pass(StepPoint::kCacheBeforeSwitch);
  if (!refresh_due_ || options_.cache == nullptr) return;
  const NodeKeys ring = parts_.keyring.ring();
  if (ring.sealing != env_.View()->sealing_key) options_.cache->Note(ring);
}

void KeyReconciler::AcknowledgeInstalled(const KeyRows& rows, KeyTable& table) {
  order_.Pass(StepPoint::kAcknowledge);
  if (!refresh_due_) Acknowledge(rows, table);
}

void KeyReconciler::AdvanceKeyChange(const TableRead& loaded, KeyTable& table) {
  parts_.probe.Step(loaded.rows, table);
  ReportSharedRow(loaded.rows);
  const std::optional<RotationPlan> plan = DriveKeyChange(loaded, table);
  if (ApplyLedger(StepPoint::kApplyAfterChange)) InstallKeys(StepPoint::kInstallAfterChange);
  if (!refresh_due_) CheckDestroyedKeysGone(parts_);
  if (!plan) return;
  blocked_log_.Report(env_, "rotation_blocked", plan->blocked,
                      plan->by_design ? LogLevel::kInfo : LogLevel::kWarn);
  const MutexLock lock(mutex_);
  report_.blocked = plan->blocked;
  report_.by_design = plan->by_design;
  report_.waits_for = plan->waits_for;
  report_.remark = RemarkOn(loaded.rows);
}

void KeyReconciler::ReportSharedRow(const KeyRows& rows) {
  const std::optional<SharedRowReports::Announcement> report = parts_.shared_rows.Observe(rows);
  if (!report) return;
  KeyQuery query;
  query.is_row_shared = report->is_shared;
  if (parts_.survey.Ask(query, report->members) != 0) parts_.shared_rows.NoteSent(*report);
}

// Work that needs every member row is left to the next step, if this one has read only some.
std::optional<RotationPlan> KeyReconciler::DriveKeyChange(const TableRead& loaded,
                                                          KeyTable& table) {
  order_.Pass(StepPoint::kDriveKeyChange);
  const KeyRows& rows = loaded.rows;
  const std::optional<ClusterRows> all = CountedRows(rows);
  const bool drives = parts_.driver.NeedsAllMembers(rows);
  std::optional<RotationPlan> plan;
  if (all) {
    plan = parts_.driver.Drive(*all, table);
  } else if (!drives) {
    plan = parts_.driver.StandBy(rows);
  }
  const bool cleans = parts_.cleanup.Finish(rows, all ? &*all : nullptr);
  // A malformed row stays reported, although the next page would not include it.
  const bool needs_all = drives || cleans || loaded.external || !rows.malformed.empty() ||
                         parts_.survey.HasAnswersToRecord();
  parts_.sampler.set_reads_all(needs_all);
  if (needs_all && !all) parts_.scheduler.Wake(KeyWake::kNow);
  return plan;
}

// The rows without uncounted members. Nothing if some member rows were not read.
std::optional<ClusterRows> KeyReconciler::CountedRows(const KeyRows& rows) const {
  std::optional<ClusterRows> all = ClusterRows::IfComplete(rows);
  if (all) parts_.hosts.DropUncounted(&*all);
  return all;
}

void KeyReconciler::CorrectKeyTimes(KeyRows* rows) {
  if (rows->active() == nullptr) return;
  const int64_t now_ms = env_.UnixMs();
  const int64_t since_ms = parts_.ledger.ActiveSince(*rows->active(), now_ms);
  bool was_clock_ahead = false;
  for (auto key = rows->keys.rbegin(); key != rows->keys.rend(); ++key) {
    if (key->state == KeyState::kRetired && was_clock_ahead) {
      key->retire_at_ms = std::min(key->retire_at_ms, since_ms + options_.rotation.retire_after_ms);
    }
    was_clock_ahead = was_clock_ahead || key->activated_ms > now_ms + kFutureMs;
    if (key->state == KeyState::kActive) key->activated_ms = since_ms;
  }
}

// The rows of hosts that are gone would otherwise keep old keys in a shared table indefinitely.
void KeyReconciler::DropExpiredRows(const KeyRows& rows, KeyTable& table) {
  const std::string& node = options_.node;
  const int64_t keep_ms = std::max(parts_.roster.options().keep_dead_ms, kRowLifeMs);
  const auto is_expired = [&](const KeyMember& row) {
    return row.name != node && table.Now() - row.last_seen_ms > keep_ms;
  };
  if (env_.View()->leader != node || std::ranges::none_of(rows.seen_members(), is_expired)) return;
  const Roster::CensusRef census = parts_.roster.Get();
  if (!census->has_met_member) return;
  for (const KeyMember& row : rows.seen_members()) {
    // On failure the next step tries again.
    if (is_expired(row) && !census->Knows(row.name)) table.ForgetMember(row.name).IgnoreError();
  }
}

void KeyReconciler::InstallKeys(StepPoint point) {
  order_.Pass(point);
  if (!refresh_due_) return;
  const NodeKeys ring = parts_.keyring.ring();
  const absl::Status status = env_.RefreshKeys();
  refresh_due_ = !status.ok();
  if (!status.ok()) parts_.keyring.NoteInstalled(env_.View()->keys);
  LogRecord record{
      status.ok() ? LogLevel::kInfo : LogLevel::kError,
      "keys_changed",
      {{"sealing", ToString(ring.sealing)},
       {"generation", absl::StrCat(ring.sealing_generation())},
       {"held", absl::StrJoin(ring.keys, ",", [](std::string* out, const NodeKey& key) {
          absl::StrAppend(out, key.key->generation());
        })}}};
  if (!status.ok()) record.fields.emplace_back("message", std::string(status.message()));
  env_.Log(record);
}

void KeyReconciler::Acknowledge(const KeyRows& rows, KeyTable& table) {
  const MutexLock lock(row_mutex_);
  const int64_t now_ms = table.Now();
  if (has_left_ || !parts_.keyring.NeedsAck(rows, now_ms)) return;
  const absl::Status written = table.Acknowledge(parts_.keyring.Ack(now_ms));
  ack_log_.Report(env_, "key_not_acknowledged", written, LogLevel::kWarn);
  if (!written.ok() && parts_.sharing.mode() != DatabaseMode::kShared) ++FailedWrites();
  const MutexLock reporting(mutex_);
  report_.own_row = written;
}

// ---- saving and reporting -----------------------------------------------------------------------

void KeyReconciler::SaveState(const TableRead& loaded) {
  const std::string code = ErrorCode(loaded.status);
  if (loaded.read || code == codes::kStoreOtherCluster) {
    identity_log_.Report(env_, "identity_not_recorded", RecordIdentity(), LogLevel::kInfo);
  }
  // This also stores what the node learned from members while the database was down.
  absl::Status saved = SaveLedger(StepPoint::kSaveAtEnd);
  if (options_.cache != nullptr) {
    const bool is_withheld = !parts_.access.CheckNoneLost().ok() && code != codes::kEvicted;
    options_.cache->SetWithheld(is_withheld, parts_.keyring.ring());
  }
  saved.Update(parts_.access.Save());
  state_log_.Report(env_, "state_not_kept", saved, LogLevel::kWarn);
  write_status_.Update(saved);
  if (!write_status_.ok()) parts_.scheduler.Wake(KeyWake::kHint);
}

void KeyReconciler::FinishStep(const TableRead& loaded, KeyTable* table, Instant begun) {
  Publish(loaded.status, loaded.read ? &loaded.rows : nullptr);
  AnswerMembers();
  parts_.gossip.SeekMissing();
  std::vector<HealthNote> row_notes;
  if (loaded.read) {
    // No member waits for this write.
    provenance_log_.Report(env_, "key_origin_not_stored",
                           parts_.provenance.Store(loaded.rows, *table), LogLevel::kInfo);
    row_notes = parts_.row_watch.Observe(loaded.rows);
  }
  const MutexLock lock(mutex_);
  if (loaded.read) report_.row_notes = std::move(row_notes);
  report_.read_time = std::chrono::microseconds((env_.Now() - begun).nanos() / 1'000);
}

void KeyReconciler::AnswerMembers() {
  order_.Pass(StepPoint::kAnswerMembers);
  parts_.gossip.AnswerHeld();
}

void KeyReconciler::Publish(const absl::Status& status, const KeyRows* rows) {
  order_.Pass(StepPoint::kPublish);
  const NodeKeys ring = parts_.keyring.ring();
  if (status.ok() && !store_log_.code().empty()) {
    env_.Log({LogLevel::kInfo, "store_ok", {{"key", ToString(ring.sealing)}}});
  }
  store_log_.Report(env_, "store_trouble", status, LogLevel::kError);
  damage_log_.Report(env_, "state_recovered", parts_.ledger.damage(), LogLevel::kWarn);
  parts_.gossip.SetWriteStatus(write_status_);
  std::vector<Unmet> unmet = rows != nullptr ? FindUnmet(*rows) : FindUnmet(ClusterRows());
  const MutexLock lock(mutex_);
  report_.status = status;
  report_.unmet = std::move(unmet);
  report_.kek = KekOf(ring);
  if (!parts_.store.is_down()) report_.from_cache = false;
  if (status.ok()) report_.last_read_ms = env_.UnixMs();
  if (rows == nullptr) report_.waits_for.clear();
}

// A new host gets its key and the evictions from the issuer, and the key's label from the first
// member that it reaches. Until then it cannot tell whether the key is newer than the evictions.
bool KeyReconciler::AwaitsFirstLabel() const {
  return parts_.sharing.mode() != DatabaseMode::kShared &&
         env_.SteadyMs() - started_ms_ < kFirstLabelWaitMs && !parts_.ledger.has_new_evictions() &&
         parts_.hosts.IsJoining();
}

std::vector<Unmet> KeyReconciler::FindUnmet(const KeyRows& rows) const {
  std::vector<Unmet> unmet;
  const KeyGossip::Reports reports = parts_.gossip.reports();
  const KeyReport report = Report();
  const KeyId key = parts_.keyring.ring().sealing;
  // Without the member rows, the roster alone says which hosts are down.
  const ClusterRows counted = CountedRows(rows).value_or(ClusterRows());
  const KeyMark tolerated = AwaitsFirstLabel() ? KeyMark::kExposed : KeyMark::kNone;
  if (const KeyMark mark = parts_.ledger.Verdict(key); mark > tolerated) {
    unmet.push_back(KeyStillInUse(ToString(key), mark >= KeyMark::kLeaked,
                                  report.waits_for.empty() ? reports.waits_for : report.waits_for,
                                  report.blocked.ok() ? report.status : report.blocked));
  } else if (parts_.ledger.HasLeak()) {
    const std::set<std::string> absent = parts_.cleanup.DownAnywhere(counted);
    std::vector<std::string> down;
    for (std::string& name : parts_.cleanup.Needing(counted)) {
      // A host with a row needs no old key, so only a complete read can name a host.
      if (rows.has_all_members() && absent.contains(name)) down.push_back(std::move(name));
    }
    // The lock-out consent expires if another thread destroys the keys during Needing().
    if (!parts_.ledger.HasLeak()) down.clear();
    std::vector<std::string> behind = reports.waits_for;
    std::erase(behind, options_.node);  // its own key is fresh
    std::erase_if(behind, [&](const std::string& name) { return absent.contains(name); });
    unmet.push_back(KeysStillNeeded(down, behind));
  } else if (std::vector<std::string> names = parts_.cleanup.Uninformed(counted); !names.empty()) {
    unmet.push_back(KeysNotConfirmed(std::move(names)));
  }
  std::vector<std::string> writers = parts_.evicted_rows.Writing(parts_.roster);
  // A node cannot load its own eviction, so this one has rejoined under an evicted name.
  std::erase(writers, options_.node);
  if (auto hosts = parts_.access.Lost(); !hosts.empty()) {
    unmet.push_back(StoreLoginsRestored(std::move(hosts)));
  }
  if (!writers.empty()) unmet.push_back(StoreUsedByEvicted(std::move(writers)));
  if (auto hosts = parts_.evicted_rows.WithAccess(); !hosts.empty()) {
    unmet.push_back(StoreStillReadable(std::move(hosts)));
  }
  if (!reports.write_status.ok()) {
    unmet.push_back(StateNotWritten(options_.node, reports.write_status));
  }
  if (const absl::Status damage = parts_.ledger.damage(); !damage.ok()) {
    const std::set<std::string> dead = parts_.roster.Get()->dead;
    unmet.push_back(StateDamaged(damage, {dead.begin(), dead.end()}));
  }
  return unmet;
}

// ---- for operators ------------------------------------------------------------------------------

absl::Status KeyReconciler::CheckReach(const ClusterRows& rows,
                                       const std::vector<std::string>& skip) {
  // A member may have joined since the last step. That step reports a failed write.
  parts_.hosts.Observe(rows).IgnoreError();
  return CheckShared(rows, *parts_.survey.Living(rows), parts_.hosts.Sharing(/*for_operator=*/true),
                     skip);
}

bool KeyReconciler::SharesStoreWith(const std::string& name) {
  // A missing row proves nothing on a remote server: `forget` or the host itself can delete it.
  if (!parts_.sharing.is_file()) return true;
  if (parts_.sharing.IsApart(name)) return false;
  const absl::StatusOr<std::shared_ptr<KeyTable>> table = parts_.store.Table();
  const absl::StatusOr<ClusterRows> rows = table.ok() ? (*table)->Read() : table.status();
  return !rows.ok() || rows->FindMember(name) != nullptr;
}

std::vector<std::string> KeyReconciler::DownHosts(const NodeView& view) {
  UpdateRoster(env_, view, &parts_.roster);
  return parts_.hosts.Down(ClusterRows());
}

std::set<KeyId> KeyReconciler::FormerKeys() const {
  std::set<KeyId> former_keys = parts_.ledger.marks().With(KeyMark::kDestroyed);
  for (const auto& [generation, id] : parts_.keyring.removed()) former_keys.insert(id);
  return former_keys;
}

absl::Status KeyReconciler::DeleteOwnRow() {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, parts_.store.Table());
  const MutexLock lock(row_mutex_);
  has_left_ = true;
  return table->ForgetMember(options_.node).status();
}

// It avoids row_mutex_ and KeyStore::Table, which have no deadline. The database's queue puts the
// mark after a running write of the row.
bool KeyReconciler::MarkOwnRowLeft(std::chrono::milliseconds timeout) {
  has_left_ = true;
  const bool had_other_user = !parts_.roster.InDatabase(/*is_live=*/true).empty();
  const SqlTime::duration time = timeout - kExtraRoundTrips * parts_.database.round_trip();
  if (parts_.store.is_down() || time.count() <= 0) return had_other_user;
  const SqlTime deadline = SqlTime::clock::now() + time;
  KeyMember own = parts_.keyring.Ack(env_.UnixMs());
  own.trouble = codes::kLeft;
  KeyTable table(options_.database, options_.cluster, [this] { return env_.UnixMs(); });
  const auto read = [&](SqlTransaction& transaction) {
    return ReadKeyRows(transaction, options_.cluster, /*lock=*/false);
  };
  // The read follows the mark, so one of several replicas that stop together finds no other user.
  if (!table.Record({&own, 1}, deadline).ok()) return had_other_user;
  const absl::StatusOr<ClusterRows> rows =
      TransactForValue(parts_.database, SqlMode::kRead, read, deadline);
  if (!rows.ok()) return had_other_user;
  UpdateRoster(env_, *env_.View(), &parts_.roster);
  const std::set<std::string> live = parts_.roster.Get()->live;
  std::map<std::string, bool> users;
  for (const KeyMember& row : rows->members) {
    if (live.contains(row.name) && row.trouble != codes::kLeft &&
        parts_.sharing.IsFresh(row, own.last_seen_ms) && !parts_.sharing.IsApart(row.name)) {
      users[row.name] = true;
    }
  }
  // The key thread may not have read the row of a member that has just joined.
  parts_.roster.NoteRows(users);
  return !users.empty();
}

absl::StatusOr<bool> KeyReconciler::Forget(const std::string& name) {
  const bool was_apart = parts_.sharing.Forget(name);
  const bool had_report = parts_.shared_rows.Forget(name);
  parts_.scheduler.Wake(KeyWake::kNow);
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, parts_.store.Table());
  SOTTO_ASSIGN_OR_RETURN(const bool had_row, table->ForgetMember(name));
  return had_row || was_apart || had_report;
}

void KeyReconciler::AwaitRepair() {
  parts_.scheduler.Wake(KeyWake::kNow);
  parts_.scheduler.Await(StepsWaitMs(parts_.database, kRepairWithinMs), [this] {
    const absl::Status status = Report().status;
    return status.ok() || status == parts_.access.CheckNoneLost();
  });
}

void KeyReconciler::UpdateIdentity() const {
  if (options_.identity == nullptr) return;
  IdentityEvidence evidence;
  evidence.cas = env_.Trust()->authorities();
  if (evidence.cas.size() > IdentityEvidence::kCasMax) evidence.cert_pem = env_.Tls().cert_pem;
  for (const KeyId id : parts_.keyring.lineage().ids()) evidence.keys.insert(id);
  for (const auto& [generation, id] : parts_.keyring.removed()) evidence.keys.insert(id);
  evidence.keys.insert(parts_.keyring.ring().sealing);
  evidence.generation = parts_.keyring.generation_seen();
  evidence.has_own_row = parts_.ledger.has_own_row();
  evidence.has_peers = !options_.sharing.known.empty() || env_.View()->members.size() > 1;
  options_.identity->SetEvidence(std::move(evidence));
}

absl::Status KeyReconciler::RecordIdentity(bool is_forced) const {
  if (options_.identity == nullptr) return absl::OkStatus();
  return options_.identity->Record(parts_.database, is_forced);
}

void KeyReconciler::SetKeks(const KekRingRef& keks, bool accept_plain) {
  parts_.keyring.SetKeks(keks, accept_plain);
  if (options_.cache != nullptr) options_.cache->SetKeks(keks);
  parts_.scheduler.Wake(KeyWake::kNow);
}

absl::Status KeyReconciler::ResetKey() {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, parts_.store.Table());
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawClusterKey(options_.cluster, 1));
  // The evictions in the table were signed by the former CA.
  KeyTable attached = parts_.orders.Attach(*table, TableOrders::IfForeign::kDiscard);
  KeyTable::ReplaceParams params{key, 0, kActorCaReset};
  params.provenance = {KeyProvenance::kCaReset, options_.node};
  SOTTO_RETURN_IF_ERROR(
      parts_.store.ReplaceAtOnce(attached, KeyTable::ReplaceReason::kCaReset, std::move(params)));
  UpdateIdentity();
  RecordIdentity(/*is_forced=*/true).IgnoreError();  // a step adds the new CA too
  return DestroyOlderKeys(*table);
}

absl::Status KeyReconciler::DestroyOlderKeys(KeyTable& table) {
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, table.ReadWith({}));
  const KeyRow* active = rows.active();
  parts_.scheduler.Wake(KeyWake::kNow);
  bool is_done = active != nullptr &&
                 parts_.scheduler.Await(StepsWaitMs(parts_.database, kDestroyWithinMs), [&] {
                   return parts_.keyring.ring().sealing == active->id;
                 });
  if (is_done) {
    const std::vector<KeyId> known = parts_.keyring.lineage().ids();
    std::set<KeyId> older(known.begin(), known.end());
    for (const NodeKey& key : parts_.keyring.ring().keys) older.insert(key.key->id());
    older.erase(active->id);
    SOTTO_RETURN_IF_ERROR(parts_.cleanup.Destroy(older));
    is_done = parts_.scheduler.Await(StepsWaitMs(parts_.database, kDestroyWithinMs),
                                     [&] { return env_.View()->keys.size() == 1; });
  }
  if (is_done) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kKeyNotDestroyed,
                    "this node has not destroyed its older keys yet. `sotto status` shows why");
}

}  // namespace sotto
