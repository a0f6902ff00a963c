#include "store/tables/key_rotation.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/tables/systems_key.h"

namespace sotto::key_steps {
namespace {

absl::Status UnknownKey(uint64_t generation) {
  return CodedError(absl::StatusCode::kNotFound, codes::kKeyUnknown,
                    absl::StrCat("the database has no cluster key of generation ", generation));
}

// Generates a key whose fingerprint is not in the table.
absl::StatusOr<ClusterKeyRef> DrawBeside(const KeyRows& rows, std::string_view cluster) {
  while (true) {
    absl::StatusOr<ClusterKeyRef> key = DrawClusterKey(cluster, rows.newest() + 1);
    if (!key.ok() && ErrorCode(key.status()) != codes::kKeyWeak) return key.status();
    // A weak key or a collision is very unlikely, and another attempt is cheap.
    if (key.ok() && rows.Find((*key)->id()) == nullptr) return key;
  }
}

absl::Status HeldByRow(const KeyRows& rows, const ClusterKey& key) {
  return CodedError(
      absl::StatusCode::kAborted, codes::kRowChanged,
      absl::StrCat("the database row ", rows.row, " contains the manually written key ",
                   ToString(key.id()), ", which must be activated first"));
}

absl::Status CheckSpread(const ClusterRows& rows, const KeyTable::ActivateParams& params) {
  std::vector<std::string> lacking;
  for (const std::string& name : params.must_hold) {
    const KeyMember* member = rows.FindMember(name);
    if (member == nullptr || member->held.value_or(0) < params.generation) lacking.push_back(name);
  }
  if (lacking.empty()) return absl::OkStatus();
  std::sort(lacking.begin(), lacking.end());
  return Forbidden(codes::kKeyNotSpread,
                   absl::StrCat("the cluster key of generation ", params.generation,
                                " is not installed yet on ", absl::StrJoin(lacking, ", ")));
}

// Puts the ACTIVE key back into a Systems row that holds no usable key.
absl::Status ResetInvalidRow(LockedKeyTable& table, const KeyPolicy& policy, std::string_view actor,
                             int64_t now_ms) {
  ClusterRows& rows = table.rows();
  if (HasUsableRow(rows, table.cluster(), policy) || rows.active() == nullptr)
    return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(WriteSystemsKey(table.sql(), rows, policy,
                                        {table.cluster(), rows.active()->value, actor, now_ms}));
  WipeText(&rows.value);
  rows.value = rows.active()->value;
  rows.row_status = absl::OkStatus();
  return absl::OkStatus();
}

// Writes `drawn` as the next generation.
absl::StatusOr<KeyTable::Prepared> AddPrepared(LockedKeyTable& table, const KeyPolicy& policy,
                                               const KeyTable::PrepareParams& params,
                                               const ClusterKeyRef& drawn) {
  ClusterRows& rows = table.rows();
  if (params.is_separate || params.makes_room) {
    SOTTO_RETURN_IF_ERROR(
        table.MakeRoom(params.actor, params.is_separate ? kOwnStoredKeysMax : kStoredKeysMax));
  } else {
    SOTTO_RETURN_IF_ERROR(CheckRoom(rows));
  }
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, WithGeneration(drawn, rows.newest() + 1));
  KeyRow row;
  row.generation = key->generation();
  row.id = key->id();
  row.created_ms = table.Now();
  row.actor = params.actor;
  row.automatic = params.automatic;
  SOTTO_ASSIGN_OR_RETURN(row.value, KeyRowText(*key, policy));
  const absl::Cleanup wipe = [&row] { WipeText(&row.value); };
  if (params.before_row) SOTTO_RETURN_IF_ERROR(params.before_row(*key));
  SOTTO_RETURN_IF_ERROR(table.Write(row));
  SOTTO_RETURN_IF_ERROR(table.RecordProvenance(row, params.provenance));
  SOTTO_RETURN_IF_ERROR(table.Note(params.actor, "prepare", row, ""));
  return KeyTable::Prepared{row.generation, row.id, false};
}

}  // namespace

absl::StatusOr<KeyTable::Prepared> Prepare(LockedKeyTable& table, const KeyPolicy& policy,
                                           const KeyTable::PrepareParams& params) {
  ClusterRows& rows = table.rows();
  if (params.is_urgent)
    SOTTO_RETURN_IF_ERROR(ResetInvalidRow(table, policy, params.actor, table.Now()));
  SOTTO_RETURN_IF_ERROR(CheckUsable(rows));
  SOTTO_RETURN_IF_ERROR(CheckNotBehind(rows, policy));
  SOTTO_ASSIGN_OR_RETURN(const SystemsKey found, KeyInSystems(rows, table.cluster(), policy));
  const bool is_brought =
      found.key != nullptr && params.key != nullptr && found.key->secret() == params.key->secret();
  if (found.key != nullptr && !is_brought) return HeldByRow(rows, *found.key);
  const KeyRow* next = rows.next();
  if (params.key != nullptr) {
    const KeyRow* same = rows.Find(params.key->id());
    if (same != nullptr && same != next) {
      return Forbidden(
          codes::kKeyState,
          absl::StrCat("the cluster has already used this key: ", NameOf(*same), " is ",
                       std::string(ToString(same->state)), ". Rotate to a new key"));
    }
    if (next != nullptr && same == nullptr) {
      return Forbidden(
          codes::kKeyState,
          absl::StrCat(
              NameOf(*next),
              " is already PREPARED as the next cluster key; activate or remove it first"));
    }
  }
  const KeyRow* newest = rows.newest_usable();
  if (params.replaces ? newest->id != *params.replaces : next != nullptr) {
    return KeyTable::Prepared{newest->generation, newest->id, true};
  }
  ClusterKeyRef key = params.key;
  if (key == nullptr) {
    SOTTO_ASSIGN_OR_RETURN(key, DrawBeside(rows, table.cluster()));
  }
  return AddPrepared(table, policy, params, key);
}

absl::Status TakeOver(LockedKeyTable& table, const KeyPolicy& policy,
                      const KeyTable::TakeOverParams& params) {
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckUsable(rows));
  if (const KeyRow* same = rows.Find(params.key->id())) {
    if (same->state != KeyState::kRemoved) return absl::OkStatus();
    return Forbidden(
        codes::kKeyReturns,
        absl::StrCat(NameOf(*same), " was removed, and a removed key cannot be used again"));
  }
  if (rows.newest() != params.newest) {
    return CodedError(absl::StatusCode::kAborted, codes::kRowChanged,
                      "a newer key was added to the database in the meantime");
  }
  const KeyTable::PrepareParams taken{params.key, params.automatic, kActorMember,
                                      /*is_separate=*/true, params.before_row};
  return AddPrepared(table, policy, taken, params.key).status();
}

absl::Status Activate(LockedKeyTable& table, const KeyPolicy& policy,
                      const KeyTable::ActivateParams& params) {
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckUsable(rows));
  KeyRow* key = table.Find(params.generation);
  if (key == nullptr) return UnknownKey(params.generation);
  if (key->state == KeyState::kActive) return absl::OkStatus();
  const uint64_t old_generation = rows.active()->generation;
  if (key->state != KeyState::kPrepared || key->generation < old_generation) {
    return Forbidden(
        codes::kKeyState,
        absl::StrCat(NameOf(*key), " is ", std::string(ToString(key->state)),
                     key->state == KeyState::kPrepared ? " and older than the ACTIVE key"
                                                       : "; only a PREPARED key can be activated"));
  }
  // A manually written key must be imported first. An invalid value is overwritten.
  const absl::StatusOr<SystemsKey> found = KeyInSystems(rows, table.cluster(), policy);
  if (found.ok() && found->key != nullptr) return HeldByRow(rows, *found->key);
  SOTTO_RETURN_IF_ERROR(CheckSpread(rows, params));
  const int64_t now = table.Now();
  for (KeyRow& other : rows.keys) {
    const bool overtaken = other.state == KeyState::kPrepared && other.generation < key->generation;
    if (other.state != KeyState::kActive && !overtaken) continue;
    SOTTO_RETURN_IF_ERROR(table.NoteIfManualKeySkipped(other, params.actor, now));
    // The old key must stay until the frames in flight have arrived.
    other.retire_at_ms = now + (overtaken ? 0 : std::max(params.retire_after_ms, kFlightMs));
    SOTTO_RETURN_IF_ERROR(table.SetState(&other, KeyState::kRetired));
  }
  key->activated_ms = now;
  SOTTO_RETURN_IF_ERROR(table.SetState(key, KeyState::kActive));
  if (rows.value != key->value) {
    SOTTO_RETURN_IF_ERROR(WriteSystemsKey(table.sql(), rows, policy,
                                          {table.cluster(), key->value, params.actor, now}));
  }
  std::string detail = absl::StrCat("replaces generation ", old_generation);
  if (!params.without.empty()) {
    absl::StrAppend(&detail, "; without ", absl::StrJoin(params.without, ", "));
  }
  return table.Note(params.actor, "activate", *key, detail);
}

absl::Status SetRetireTime(LockedKeyTable& table, uint64_t generation, int64_t retire_at_ms) {
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckUsable(rows));
  KeyRow* key = table.Find(generation);
  if (key == nullptr) return UnknownKey(generation);
  if (key->state != KeyState::kRetired)
    return Forbidden(codes::kKeyState, NameOf(*key) + " is not RETIRED");
  key->retire_at_ms = retire_at_ms;
  return table.Write(*key);
}

absl::Status Remove(LockedKeyTable& table, const KeyTable::RemoveParams& params) {
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckUsable(rows));
  KeyRow* key = table.Find(params.generation);
  if (key == nullptr) return UnknownKey(params.generation);
  if (key->state == KeyState::kRemoved) return absl::OkStatus();
  rows.DropMembers(params.apart);
  if (key->state == KeyState::kActive) {
    return Forbidden(
        codes::kKeyInUse,
        absl::StrCat(NameOf(*key),
                     " is the ACTIVE key; run `sotto keys rotate` before you remove it"));
  }
  std::vector<std::string> needed;
  if (key->state == KeyState::kRetired && !params.is_forced) {
    needed = NeededBy(rows, key->generation);
  }
  for (const std::string& name : params.lock_out) std::erase(needed, name);
  if (!needed.empty()) {
    return Forbidden(
        codes::kKeyStillNeeded,
        absl::StrCat(absl::StrJoin(needed, ", "),
                     needed.size() == 1 ? " still encrypts" : " still encrypt", " with generation ",
                     key->generation, " or an older key, according to ",
                     needed.size() == 1 ? "its last report" : "their last reports"));
  }
  if (key->state == KeyState::kPrepared) SOTTO_RETURN_IF_ERROR(CheckUnused(rows, *key));
  // If the Systems row holds the cancelled key, it gets the ACTIVE key back.
  if (key->state == KeyState::kPrepared && rows.value == key->value) {
    SOTTO_RETURN_IF_ERROR(WriteSystemsKey(
        table.sql(), rows, {}, {table.cluster(), rows.active()->value, params.actor, table.Now()}));
  }
  const KeyState before = key->state;
  key->retire_at_ms = table.Now();
  SOTTO_RETURN_IF_ERROR(table.SetState(key, KeyState::kRemoved));
  std::string detail = absl::StrCat("was ", std::string(ToString(before)));
  if (!params.lock_out.empty()) {
    absl::StrAppend(&detail, "; locked out: ", absl::StrJoin(params.lock_out, ", "));
  }
  return table.Note(params.actor, "remove", *key, detail);
}

}  // namespace sotto::key_steps
