#include "store/tables/key_repair.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/tables/systems_key.h"

namespace sotto::key_steps {
namespace {

// A repair succeeds even if a new key stays in the Systems row.
absl::Status UnlessKeyStays(const absl::Status& written) {
  return ErrorCode(written) == codes::kRowChanged ? absl::OkStatus() : written;
}

struct ReplaceMode {
  UnknownKeyRule unknown_key;
  std::string_view history_text;  // stored in the database
};

ReplaceMode ModeFor(KeyTable::ReplaceReason reason) {
  switch (reason) {
    case KeyTable::ReplaceReason::kImport:
      return {UnknownKeyRule::kReplace, "the other members' key, imported from a file"};
    case KeyTable::ReplaceReason::kCaReset:
      return {UnknownKeyRule::kReplace, "a new key"};
    case KeyTable::ReplaceReason::kRepair:
      break;
  }
  return {UnknownKeyRule::kKeep, "a new key"};
}

const KeyTable::HeldKey* FindHeld(std::span<const KeyTable::HeldKey> held, KeyId id) {
  for (const KeyTable::HeldKey& key : held) {
    if (key.key->id() == id) return &key;
  }
  return nullptr;
}

// Rows in use whose value is not the key that a node holds under this id.
std::vector<KeyRow*> DamagedRows(KeyRows& rows, std::span<const KeyTable::HeldKey> held,
                                 const KeyPolicy& policy) {
  std::vector<KeyRow*> damaged;
  for (KeyRow& row : rows.keys) {
    const KeyTable::HeldKey* key = FindHeld(held, row.id);
    if (row.state == KeyState::kRemoved || key == nullptr) continue;
    const auto opened = KeyOfRow(row, key->key->cluster(), policy);
    if (!opened.ok() || (*opened)->secret() != key->key->secret()) damaged.push_back(&row);
  }
  return damaged;
}

// Rewrites the damaged values of a table that is not behind.
absl::Status MendValues(LockedKeyTable& table, const std::vector<KeyRow*>& damaged,
                        std::span<const KeyTable::HeldKey> held, const KeyPolicy& policy,
                        std::string_view actor) {
  for (KeyRow* row : damaged) {
    const ClusterKeyRef& key = FindHeld(held, row->id)->key;
    SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef numbered, WithGeneration(key, row->generation));
    WipeText(&row->value);
    SOTTO_ASSIGN_OR_RETURN(row->value, KeyRowText(*numbered, policy));
    SOTTO_RETURN_IF_ERROR(table.Write(*row));
    SOTTO_RETURN_IF_ERROR(table.Note(actor, "restore", *row, "the stored value was not this key"));
  }
  return absl::OkStatus();
}

// Updates a table that was rolled back. It gets the held keys, and loses the others.
absl::Status PutBack(LockedKeyTable& table, std::span<const KeyTable::HeldKey> held,
                     const KeyPolicy& policy, int64_t retire_after_ms, std::string_view actor) {
  ClusterRows& rows = table.rows();
  for (KeyRow& row : rows.keys) {
    if (row.state == KeyState::kRemoved) continue;
    const bool known = FindHeld(held, row.id) != nullptr;
    // Removed everywhere, and brought back by the backup.
    if (!known || row.state == KeyState::kActive) {
      SOTTO_RETURN_IF_ERROR(table.NoteIfManualKeySkipped(row, actor, table.Now()));
      SOTTO_RETURN_IF_ERROR(table.SetState(&row, known ? KeyState::kRetired : KeyState::kRemoved));
    }
  }
  for (const KeyTable::HeldKey& key : held) {
    const KeyRow* there = rows.Find(key.key->id());
    if (there != nullptr && there->state == KeyState::kRemoved) continue;
    KeyRow row;
    row.generation = key.key->generation();
    row.id = key.key->id();
    row.state = key.state;
    row.automatic = key.automatic;
    row.created_ms = row.activated_ms = table.Now();
    if (key.state == KeyState::kRetired) row.retire_at_ms = table.Now() + retire_after_ms;
    const bool stays_prepared = there != nullptr && key.state == KeyState::kPrepared;
    row.actor = stays_prepared ? there->actor : std::string(actor);
    SOTTO_ASSIGN_OR_RETURN(row.value, KeyRowText(*key.key, policy));
    const absl::Cleanup wipe = [&row] { WipeText(&row.value); };
    SOTTO_RETURN_IF_ERROR(table.Write(row));
    if (key.state != KeyState::kActive) continue;
    SOTTO_RETURN_IF_ERROR(table.Note(actor, "restore", row, "the database was out of date"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<KeyTable::Prepared> Replace(LockedKeyTable& table, const KeyPolicy& policy,
                                           KeyTable::ReplaceReason reason,
                                           const KeyTable::ReplaceParams& params) {
  const ReplaceMode mode = ModeFor(reason);
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckNotMoved(rows));
  SOTTO_RETURN_IF_ERROR(CheckWellFormed(rows));
  if (params.replaces && rows.Find(*params.replaces) != rows.active()) {
    return CodedError(absl::StatusCode::kAborted, codes::kRowChanged,
                      "another key was activated meanwhile");
  }
  if (params.has_own_row) RequireOwnRow(table.cluster(), &rows);
  const KeyRow* same = rows.Find(params.key->id());
  const bool is_active =
      same != nullptr && same == rows.active() && same->generation > params.above;
  if (same != nullptr && same->state != KeyState::kRemoved) {
    const auto held = KeyOfRow(*same, table.cluster(), policy);
    if (held.ok() && (*held)->secret() != params.key->secret()) {
      return CodedError(
          absl::StatusCode::kAlreadyExists, codes::kKeyIdCollision,
          absl::StrCat(NameOf(*same),
                       " in the database is a different key with the same fingerprint"));
    }
  }
  const uint64_t generation =
      is_active ? same->generation : std::max(rows.newest(), params.above) + 1;
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, WithGeneration(params.key, generation));
  KeyRow row = is_active ? KeyRow{*same} : KeyRow();
  const absl::Cleanup wipe = [&row] { WipeText(&row.value); };
  WipeText(&row.value);
  SOTTO_ASSIGN_OR_RETURN(row.value, KeyRowText(*key, policy));
  if (params.before_row) SOTTO_RETURN_IF_ERROR(params.before_row(*key));
  const SystemsKeyWrite write{table.cluster(), row.value,        params.actor,
                              table.Now(),     mode.unknown_key, params.known};
  SOTTO_RETURN_IF_ERROR(UnlessKeyStays(WriteSystemsKey(table.sql(), rows, policy, write)));
  const KeyTable::Prepared result{generation, key->id(), is_active};
  if (is_active) {
    SOTTO_RETURN_IF_ERROR(NotifyKeys(table.sql(), table.cluster()));
    return result;
  }
  if (same != nullptr) {
    // An id has one row.
    SOTTO_RETURN_IF_ERROR(DeleteKeyRow(table.sql(), table.cluster(), same->generation));
    std::erase_if(rows.keys, [&](const KeyRow& old) { return old.id == key->id(); });
  }
  for (KeyRow& old : rows.keys) {
    if (old.state != KeyState::kActive && old.state != KeyState::kPrepared) continue;
    SOTTO_RETURN_IF_ERROR(table.NoteIfManualKeySkipped(old, params.actor, table.Now()));
    old.retire_at_ms = table.Now() + std::max(params.retire_after_ms, kFlightMs);
    SOTTO_RETURN_IF_ERROR(table.SetState(&old, KeyState::kRetired));
  }
  SOTTO_RETURN_IF_ERROR(table.MakeRoom(params.actor, kStoredKeysMax));
  row.generation = generation;
  row.id = key->id();
  row.state = KeyState::kActive;
  row.created_ms = row.activated_ms = table.Now();
  row.actor = params.actor;
  SOTTO_RETURN_IF_ERROR(table.Write(row));
  SOTTO_RETURN_IF_ERROR(table.RecordProvenance(row, params.provenance));
  SOTTO_RETURN_IF_ERROR(table.Note(params.actor, "replace", row, mode.history_text));
  return result;
}

absl::Status Restore(LockedKeyTable& table, const KeyPolicy& policy,
                     std::span<const KeyTable::HeldKey> held, int64_t retire_after_ms,
                     std::string_view actor, bool has_own_row, std::set<KeyId> known) {
  for (const KeyTable::HeldKey& key : held) known.insert(key.key->id());
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckNotMoved(rows));
  if (has_own_row) RequireOwnRow(table.cluster(), &rows);
  const auto in_use = std::ranges::find(held, KeyState::kActive, &KeyTable::HeldKey::state);
  if (in_use == held.end()) return Forbidden(codes::kKeyState, "this node has no ACTIVE key");
  const KeyRow* same = rows.Find(in_use->key->id());
  if (same != nullptr && same->state == KeyState::kRemoved) {
    return Forbidden(
        codes::kKeyReturns,
        absl::StrCat(NameOf(*same),
                     " was removed from this database, but this node still encrypts with it"));
  }
  const KeyRow* active = rows.active();
  const bool behind = active == nullptr || active->generation < in_use->key->generation();
  const bool row_wrong = !HasUsableRow(rows, table.cluster(), policy, known);
  const std::vector<KeyRow*> damaged = DamagedRows(rows, held, policy);
  if (!behind && !row_wrong && damaged.empty()) {
    if (table.sql().may_have_committed()) return absl::OkStatus();
    return Forbidden(codes::kKeyState, absl::StrCat("there is nothing to restore, because the "
                                                    "database is not older than this node's keys: ",
                                                    NameOf(*active), " is ACTIVE"));
  }
  const KeyId id = behind ? in_use->key->id() : active->id;
  const KeyTable::HeldKey* key = FindHeld(held, id);
  if (key == nullptr) {
    return Forbidden(codes::kKeyState,
                     absl::StrCat("this node does not have the ACTIVE key, ", NameOf(*active),
                                  "; run the command on a node that has it"));
  }
  if (behind) {
    SOTTO_RETURN_IF_ERROR(PutBack(table, held, policy, retire_after_ms, actor));
  } else {
    SOTTO_RETURN_IF_ERROR(MendValues(table, damaged, held, policy, actor));
    if (damaged.empty()) {
      SOTTO_RETURN_IF_ERROR(
          table.Note(actor, "restore", *active, "the row did not contain a valid key"));
    }
  }
  // The value comes from the held key, because either table may be damaged.
  const uint64_t generation = behind ? key->key->generation() : active->generation;
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef numbered, WithGeneration(key->key, generation));
  SOTTO_ASSIGN_OR_RETURN(std::string value, KeyRowText(*numbered, policy));
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  const UnknownKeyRule rule = behind ? UnknownKeyRule::kKeep : UnknownKeyRule::kKeepIfUsable;
  return UnlessKeyStays(WriteSystemsKey(table.sql(), rows, policy,
                                        {table.cluster(), value, actor, table.Now(), rule, known}));
}

}  // namespace sotto::key_steps
