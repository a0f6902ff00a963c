#include "gossip/agent/keys/database/table_repair.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/data_load.h"
#include "store/schema.h"
#include "store/tables/order_rows.h"

namespace sotto {
namespace {

constexpr int64_t kRepairTurnMs = 1'000;
// Time for a restore to load its rows, or for a member with newer keys to repair the table first.
constexpr int64_t kRepairPatienceMs = 5'000;
constexpr int64_t kTableSearchEveryMs = 60'000;
// A dump can load Systems this long after sotto's other tables.
constexpr int64_t kDataLoadMaxMs = 86'400'000;
// The clock of the member that repaired the table can be this far ahead.
constexpr int64_t kRepairSkewMaxMs = 3'600'000;
// A false row must not use up the generations.
constexpr uint64_t kLostGenerationsMax = 10'000;
// Marks the row of a refused start that passed the owner check. Older rows have NULL there.
constexpr uint64_t kHeldAfterOwnerCheck = 1;

bool IsFromOwnHost(const KeyMember& row, const Roster& roster) {
  if (row.held == kHeldAfterOwnerCheck) return true;
  const Roster::CensusRef census = roster.Get();
  // A live member has a key, so a row without one is from a stranger with the same name.
  return census->Knows(row.name) && (row.held || !census->live.contains(row.name));
}

// Whether `held` can be written without giving a key two generations, or a generation two keys.
bool FitsInto(const KeyRows& rows, const std::vector<KeyTable::HeldKey>& held) {
  return std::ranges::all_of(held, [&](const KeyTable::HeldKey& key) {
    const KeyRow* row = rows.Find(key.key->id());
    const bool is_removed = row != nullptr && row->state == KeyState::kRemoved;
    return row == rows.Find(key.key->generation()) &&
           !(is_removed && key.state == KeyState::kActive);
  });
}

bool WasJustRepaired(const KeyRows& rows, int64_t now_ms) {
  return std::ranges::any_of(rows.keys, [now_ms](const KeyRow& key) {
    return key.origin() == KeyOrigin::kRepair && key.created_ms > now_ms - kDataLoadMaxMs &&
           key.created_ms <= now_ms + kRepairSkewMaxMs;
  });
}

// False for a key that this node got from a member and has not yet seen in the table.
bool IsActiveKeyStored(const NodeKeys& ring) { return !ring.Find(ring.sealing)->provisional; }

// Whether a member has sent a key under the KEK that the table lacks.
bool HasUnstoredSharedKey(const NodeKeys& ring, const KeyRows& rows) {
  return std::ranges::any_of(ring.keys, [&rows](const NodeKey& key) {
    return key.provisional && !key.wrapped.empty() && rows.Find(key.key->id()) == nullptr;
  });
}

// A restored Systems row can hold one of these keys, which must not count as a new one.
std::set<KeyId> RememberedKeys(const TableRepair::Parts& parts) {
  std::set<KeyId> ids = parts.ledger.marks().With(KeyMark::kDestroyed);
  for (const KeyId id : parts.keyring.lineage().ids()) ids.insert(id);
  for (const auto& [generation, id] : parts.keyring.removed()) ids.insert(id);
  return ids;
}

// A node that missed the lost keys may have imported an operator's key into the restored table.
const KeyRow* FindUnseenManualKey(const TableRepair::Parts& parts, const KeyRows& rows) {
  const KeyRow* row = rows.newest_usable();
  const bool is_manual = row != nullptr && row->origin() == KeyOrigin::kSystemsRow;
  return is_manual && !RememberedKeys(parts).contains(row->id) ? row : nullptr;
}

// Null unless a repair can make that key the active one.
ClusterKeyRef ReusableKey(const TableRepair::Parts& parts, const KeyRow* row) {
  if (row == nullptr || parts.sharing.mode() == DatabaseMode::kSeparate ||
      parts.ledger.Verdict(row->id) != KeyMark::kNone) {
    return nullptr;
  }
  return KeyOfRow(*row, parts.settings.cluster, parts.keyring.policy()).value_or(nullptr);
}

void LogManualKeyReplaced(AgentEnv& env, KeyId id) {
  env.Log({LogLevel::kWarn,
           "manual_key_replaced",
           {{"key", ToString(id)},
            {"message",
             "the cluster does not use this manually written key. It may be older than an eviction "
             "or a leak, or a newer key replaced it. To choose the key, write a new one"}}});
}

absl::Status WriteOrCreate(KeyTable& table, bool may_create,
                           const std::function<absl::Status()>& write) {
  const absl::Status status = write();
  if (!may_create || ErrorCode(status) != codes::kDbTableMissing) return status;
  SOTTO_RETURN_IF_ERROR(CreateMissingTables(
      table.database(), std::chrono::steady_clock::now() + std::chrono::seconds(5)));
  return write();
}

}  // namespace

void RecordRefusedStart(const LocalKeyring& keyring, KeyTable& table) {
  KeyMember row = keyring.Ack(table.Now());
  if (row.trouble != codes::kKeyRollback) return;
  row.sealing = keyring.generation_seen();
  row.held = kHeldAfterOwnerCheck;
  table.Acknowledge(row).IgnoreError();  // the next start tries again
}

uint64_t LostGeneration(const KeyRows& rows, const Roster& roster) {
  uint64_t lost = 0;
  for (const KeyMember& row : rows.seen_members()) {
    const uint64_t used = row.sealing.value_or(0);
    if (row.trouble == codes::kKeyRollback && IsBehind(rows, used) &&
        used <= rows.newest() + kLostGenerationsMax && IsFromOwnHost(row, roster))
      lost = std::max(lost, used);
  }
  return lost;
}

void TableRepair::KeepOwnRow(KeyRows* rows, KeyTable& table) {
  // An operator can still delete a row that never held a valid key.
  if (rows->row != kClusterKeyRow && !parts_.ledger.has_own_row() &&
      (rows->has_own_row_marker ||
       ParseClusterKey(rows->value, table.cluster(), parts_.keyring.policy()).ok())) {
    parts_.ledger.NoteOwnRow();
  }
  if (!parts_.ledger.has_own_row() || !rows->moved_to.empty()) return;
  RequireOwnRow(table.cluster(), rows);
  // An empty table may be in the middle of a restore.
  if (rows->has_own_row_marker || rows->keys.empty()) return;
  const auto write = [&](SqlTransaction& transaction) {
    return WriteOwnRowMarker(transaction, table.cluster());
  };
  marker_log_.Report(parts_.env, "own_row_not_recorded",
                     table.database().Transact(SqlMode::kLocked, write), LogLevel::kWarn);
}

absl::Status TableRepair::Check(const KeyRows& rows) const {
  const NodeKeys ring = parts_.keyring.ring();
  // While the members withhold their keys, a key's absence from the table proves nothing.
  if (rows.moved_to.empty() && HasUnstoredSharedKey(ring, rows)) {
    SOTTO_RETURN_IF_ERROR(parts_.access.CheckNoneLost());
  }
  const NodeKey* own = ring.Find(ring.sealing);
  const KeyRow* active = rows.active();
  const KeyLedger& ledger = parts_.ledger;
  if (rows.Find(ring.sealing) != nullptr) {
    // A host that was locked out can write its key back with a higher generation.
    if (active == nullptr || !rows.moved_to.empty() ||
        ledger.Verdict(active->id) != KeyMark::kDestroyed) {
      return absl::OkStatus();
    }
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
                      absl::StrCat("the active key in the database, ", ToString(active->id),
                                   ", may be older than the last `sotto keys rotate --now`"));
  }
  // The reconciler is about to store a key that a member sent for this host's own table.
  if (own == nullptr || (own->provisional && own->wrapped.empty())) return absl::OkStatus();
  const bool is_unsafe =
      active != nullptr && ledger.Verdict(active->id) > ledger.Verdict(ring.sealing);
  const bool has_lost_row = rows.keys.empty() && ledger.has_own_row() && !rows.row_status.ok();
  if (!rows.moved_to.empty() || (!is_unsafe && !has_lost_row)) return absl::OkStatus();
  return CodedError(
      absl::StatusCode::kFailedPrecondition, codes::kKeyRollback,
      absl::StrCat(
          "the database has lost the key ", ToString(ring.sealing),
          ", which this node uses. The database was probably restored from an old backup"));
}

TableRepair::Fault TableRepair::Diagnose(const TableRead& look) const {
  const std::string code = ErrorCode(look.status);
  if (code == codes::kDbTableMissing)
    return parts_.settings.may_create_tables ? Fault::kLost : Fault::kNone;
  const KeyRows& rows = look.rows;
  if (rows.row.empty() || !rows.moved_to.empty() || !rows.malformed.empty()) return Fault::kNone;
  if (rows.keys.empty()) return Fault::kLost;
  const KeyRow* active = rows.active();
  if (active == nullptr) return Fault::kNone;
  const NodeKeys ring = parts_.keyring.ring();
  if (IsActiveKeyStored(ring) && active->generation < ring.sealing_generation()) {
    return FitsInto(rows, HeldKeys()) ? Fault::kBehind : Fault::kDiverged;
  }
  const bool is_refused = code == codes::kKeyRollback || code == codes::kKeyReturns;
  if (is_refused && active->id != ring.sealing) return Fault::kDiverged;
  if (parts_.sharing.mode() != DatabaseMode::kSeparate && LostGeneration(rows, parts_.roster) != 0)
    return Fault::kDiverged;
  if (code == codes::kKeyMissing) return Fault::kLost;
  if (code != codes::kKeyReturns) return Fault::kNone;
  // Systems has an old key. It stays there for the operator to correct, unless it is the last part
  // of a restore, or may be older than an eviction or a leak.
  const bool overwrites =
      WasJustRepaired(rows, parts_.env.UnixMs()) || parts_.ledger.labels().has_orders();
  return overwrites ? Fault::kLost : Fault::kNone;
}

bool TableRepair::LeaveForeignRow(const KeyRows& rows, KeyTable& table) {
  // The step reports the row's value if this fails, and the next step tries again.
  if (!table.LeaveForeignRow(rows, parts_.keyring.policy(), RepairActor(parts_.settings.node))
           .value_or(false)) {
    return false;
  }
  parts_.env.Log(
      {LogLevel::kWarn,
       "store_repaired",
       {{"store", table.database().display_url()},
        {"why",
         "the shared Systems row has another cluster's key, so this cluster now uses the row " +
             ClusterKeyRowOf(table.cluster())}}});
  return true;
}

// A minority repairs too, only later. The other hosts may be unable to start until it does.
int64_t TableRepair::DelayMs(Fault fault, const TableRead& look) const {
  const size_t rank = RankAmong(*parts_.survey.Living(look.rows), parts_.settings.node);
  const bool is_clear = fault == Fault::kBehind && !look.status.ok();
  const bool is_informed = parts_.hosts.SeesMajority() && IsActiveKeyStored(parts_.keyring.ring());
  return kRepairTurnMs * std::min<int64_t>(static_cast<int64_t>(rank), 4) +
         (is_clear ? 0 : kRepairPatienceMs) + (is_informed ? 0 : kRepairPatienceMs);
}

bool TableRepair::AwaitsDataLoad(TableRead* look, KeyTable& table) {
  const KeyRows& rows = look->rows;
  const bool is_lost = ErrorCode(look->status) == codes::kDbTableMissing ||
                       ErrorCode(rows.row_status) == codes::kKeyMissing;
  if (!is_lost && rows.active() == nullptr) return false;
  const int64_t now_ms = parts_.env.SteadyMs();
  const bool had_other_program = parts_.ledger.has_other_program();
  if (is_lost ? !had_other_program : now_ms >= next_table_search_ms_) {
    has_foreign_tables_ = HasForeignTables(table.database()).value_or(had_other_program);
    next_table_search_ms_ = now_ms + kTableSearchEveryMs;
  }
  const bool has_other_program =
      has_foreign_tables_ || !rows.foreign_row.empty() || (is_lost && had_other_program);
  parts_.ledger.SetOtherProgram(has_other_program);
  if (!is_lost || !has_other_program) return false;
  const absl::Status status = CheckDataLoaded(table.database());
  if (status.ok()) return false;
  timer_.Reset();
  look->status = status;
  look->read = false;
  return true;
}

bool TableRepair::Run(const TableRead& look, KeyTable& table) {
  const Fault fault = Diagnose(look);
  if (fault == Fault::kNone) {
    timer_.Reset();
    was_postponed_ = false;
    return LeaveForeignRow(look.rows, table);
  }
  if (!parts_.access.CheckNoneLost().ok()) return false;
  AgentEnv& env = parts_.env;
  parts_.scheduler.Wake(KeyWake::kHint);
  UpdateRoster(env, *env.View(), &parts_.roster);
  const KeyId active = look.rows.active() == nullptr ? KeyId() : look.rows.active()->id;
  const bool is_urgent = was_postponed_ && parts_.hosts.SeesMajority();
  if (!is_urgent && timer_.ElapsedMs(active, env.SteadyMs()) < DelayMs(fault, look)) return false;
  const KeyRow* unseen = FindUnseenManualKey(parts_, look.rows);
  const ClusterKeyRef manual = fault == Fault::kLost ? nullptr : ReusableKey(parts_, unseen);
  const std::string actor = RepairActor(parts_.settings.node);
  const KeyTable attached = parts_.orders.Attach(table, TableOrders::IfForeign::kRefuse);
  const absl::Status status =
      fault == Fault::kDiverged || manual != nullptr || !IsActiveKeyStored(parts_.keyring.ring())
          ? WriteNewKey(attached, actor, look.rows, manual)
          : WriteBack(attached, actor, parts_.settings.may_create_tables);
  // Another member was faster.
  if (ErrorCode(status) == codes::kKeyState || ErrorCode(status) == codes::kRowChanged)
    return false;
  if (ErrorCode(status) == codes::kStoreExposed) return false;  // see AwaitsConfirmation
  log_.Report(env, "store_not_repaired", status, LogLevel::kError);
  if (!status.ok()) return false;
  timer_.Reset();
  env.Log(
      {LogLevel::kWarn,
       "store_repaired",
       {{"store", table.database().display_url()},
        {"why", fault == Fault::kLost ? "the keys were missing" : "the keys were out of date"}}});
  // LogSkippedKeys covers a key that was never activated.
  if (unseen != nullptr && manual == nullptr && unseen->activated_ms != 0) {
    LogManualKeyReplaced(env, unseen->id);
  }
  // The repair may have written another row than the one that the restored table used.
  if (const absl::StatusOr<KeyRows> rows = table.Read(); rows.ok())
    parts_.store.WarnIfRowShared(*rows);
  parts_.survey.Ask({parts_.keyring.ring().newest()});  // wakes the members that share the table
  return true;
}

bool TableRepair::AwaitsConfirmation(TableRead* look) {
  absl::Status status = parts_.access.CheckNoneLost();
  if (status.ok() || Diagnose(*look) == Fault::kNone) return false;
  timer_.Reset();
  was_postponed_ = true;
  look->status = std::move(status);
  look->read = false;
  return true;
}

void TableRepair::LogSkippedKeys(const KeyRows& rows) {
  const KeyRow* active = rows.active();
  if (active == nullptr || std::exchange(logged_active_, active->id) == active->id) return;
  for (auto row = rows.keys.rbegin(); row != rows.keys.rend(); ++row) {
    if (row->state == KeyState::kActive || row->state == KeyState::kPrepared) continue;
    if (row->activated_ms != 0) break;
    if (row->origin() == KeyOrigin::kSystemsRow) LogManualKeyReplaced(parts_.env, row->id);
  }
}

absl::Status TableRepair::Restore(KeyTable& table, const std::string& actor) {
  return WriteBack(parts_.orders.Attach(table, TableOrders::IfForeign::kDiscard), actor,
                   /*may_create=*/true);
}

std::vector<KeyTable::HeldKey> TableRepair::HeldKeys() const {
  const NodeKeys ring = parts_.keyring.ring();
  std::vector<KeyTable::HeldKey> held;
  for (const NodeKey& key : ring.keys) {
    // A member must not be able to bring a key into a shared table.
    if (!key.provisional) held.push_back({key.key, ring.StateOf(key), key.automatic});
  }
  return held;
}

absl::Status TableRepair::WriteBack(KeyTable table, const std::string& actor, bool may_create) {
  return WriteOrCreate(table, may_create, [&] {
    return table.Restore(parts_.keyring.policy(), HeldKeys(),
                         parts_.settings.rotation.retire_after_ms, actor,
                         parts_.ledger.has_own_row(), RememberedKeys(parts_));
  });
}

absl::Status TableRepair::WriteNewKey(KeyTable table, const std::string& actor, const KeyRows& rows,
                                      const ClusterKeyRef& manual) {
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawClusterKey(parts_.settings.cluster, 1));
  KeyTable::ReplaceParams params{key, parts_.settings.rotation.retire_after_ms, actor};
  params.replaces = rows.active() == nullptr ? KeyId() : rows.active()->id;
  params.known = RememberedKeys(parts_);
  params.provenance = {manual != nullptr ? KeyProvenance::kSql : KeyProvenance::kRepair,
                       parts_.settings.node};
  params.above = std::max({parts_.keyring.ring().newest(), parts_.keyring.generation_seen(),
                           LostGeneration(rows, parts_.roster)});
  if (manual != nullptr) {
    // The key keeps its label, because it is not newer than an order that arrives now.
    params.key = manual;
    params.has_own_row = parts_.ledger.has_own_row();
    return table.Replace(parts_.keyring.policy(), KeyTable::ReplaceReason::kRepair, params)
        .status();
  }
  return WriteOrCreate(table, parts_.settings.may_create_tables, [&] {
    return parts_.store.ReplaceAtOnce(table, KeyTable::ReplaceReason::kRepair, params);
  });
}

}  // namespace sotto
