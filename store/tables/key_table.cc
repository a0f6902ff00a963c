#include "store/tables/key_table.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/tables/note_rows.h"
#include "store/tables/owner_rows.h"
#include "store/tables/systems_key.h"

namespace sotto::key_steps {

// Frames that were encrypted with a retired key can be in flight for this long.
inline constexpr int64_t kFlightMs = 2'000;

class LockedKeyTable {
 public:
  // `rows` were read in `sql` with the lock.
  LockedKeyTable(SqlTransaction& sql, ClusterRows& rows, const std::string& cluster,
                 const std::function<int64_t()>& clock)
      : sql_(sql), rows_(rows), cluster_(cluster), clock_(clock) {}

  SqlTransaction& sql() { return sql_; }
  ClusterRows& rows() { return rows_; }
  const std::string& cluster() const { return cluster_; }
  int64_t Now() const { return clock_(); }

  // Null if rows() has no such generation.
  KeyRow* Find(uint64_t generation);
  // Inserts or overwrites the key's row in the database. It does not change rows().
  absl::Status Write(const KeyRow& key);
  // Changes `key` and writes it. The value of a REMOVED key is wiped.
  absl::Status SetState(KeyRow* key, KeyState state);
  // Wipes old keys until there are fewer than `keys_max`. Keys that no member uses go first.
  absl::Status MakeRoom(std::string_view actor, size_t keys_max);

  // Adds an event to the history, and notifies the listeners (PostgreSQL).
  absl::Status Note(std::string_view actor, std::string_view action, const KeyRow& key,
                    std::string_view detail);
  // Call it before `key` is retired or removed in favor of another key.
  absl::Status NoteIfManualKeySkipped(const KeyRow& key, std::string_view actor, int64_t now_ms);
  // Does nothing if the provenance has no reason.
  absl::Status RecordProvenance(const KeyRow& key, KeyProvenance provenance);

 private:
  SqlTransaction& sql_;
  ClusterRows& rows_;
  const std::string& cluster_;
  const std::function<int64_t()>& clock_;
};

// Succeeds if the table is well formed and has one ACTIVE key, and the Systems row is readable.
absl::Status CheckUsable(const KeyRows& rows);
// KEY_ROLLBACK if the table is older than a key that this node has used.
absl::Status CheckNotBehind(const KeyRows& rows, const KeyPolicy& policy);
// KEY_IN_USE if a member encrypts with `key`, which can happen while it is still PREPARED.
absl::Status CheckUnused(const ClusterRows& rows, const KeyRow& key);
// Whether the Systems row holds a current key, or a new one that TakeExternal would import.
// The keys in `former` are not new.
bool HasUsableRow(const KeyRows& rows, std::string_view cluster, const KeyPolicy& policy,
                  const std::set<KeyId>& former = {});

// A FAILED_PRECONDITION error.
absl::Status Forbidden(std::string_view code, const std::string& message);
// The key's generation and fingerprint, for a message.
std::string NameOf(const KeyRow& key);

KeyRow* LockedKeyTable::Find(uint64_t generation) {
  for (KeyRow& key : rows_.keys) {
    if (key.generation == generation) return &key;
  }
  return nullptr;
}

absl::Status LockedKeyTable::Write(const KeyRow& key) { return InsertKeyRow(sql_, cluster_, key); }

absl::Status LockedKeyTable::SetState(KeyRow* key, KeyState state) {
  key->state = state;
  if (state == KeyState::kRemoved) WipeText(&key->value);
  return Write(*key);
}

absl::Status LockedKeyTable::MakeRoom(std::string_view actor, size_t keys_max) {
  // Prefer the oldest unused retired key. The Systems row must keep a valid key.
  const auto cost = [this](const KeyRow& key) {
    const bool must_stay = key.state == KeyState::kActive || key.state == KeyState::kRemoved;
    return std::tuple(must_stay, key.value == rows_.value, !CheckUnused(rows_, key).ok(),
                      key.state != KeyState::kRetired);
  };
  while (!CheckRoom(rows_, keys_max).ok()) {
    const auto key = std::ranges::min_element(rows_.keys, {}, cost);
    if (std::get<0>(cost(*key))) return CheckRoom(rows_, keys_max);
    key->retire_at_ms = Now();
    SOTTO_RETURN_IF_ERROR(SetState(&*key, KeyState::kRemoved));
    SOTTO_RETURN_IF_ERROR(Note(actor, "remove", *key, "removed to make room for a newer key"));
  }
  return absl::OkStatus();
}

absl::Status LockedKeyTable::Note(std::string_view actor, std::string_view action,
                                  const KeyRow& key, std::string_view detail) {
  SOTTO_RETURN_IF_ERROR(InsertKeyEvent(sql_, cluster_,
                                       {Now(), std::string(actor), std::string(action),
                                        std::string(detail), key.generation, key.id}));
  return NotifyKeys(sql_, cluster_);
}

absl::Status LockedKeyTable::NoteIfManualKeySkipped(const KeyRow& key, std::string_view actor,
                                                    int64_t now_ms) {
  if (key.state != KeyState::kPrepared || key.origin() != KeyOrigin::kSystemsRow)
    return absl::OkStatus();
  return InsertKeyEvent(
      sql_, cluster_,
      {now_ms, std::string(actor), "skip",
       "the manually written key was replaced before its activation", key.generation, key.id});
}

absl::Status LockedKeyTable::RecordProvenance(const KeyRow& key, KeyProvenance provenance) {
  if (provenance.reason.empty()) return absl::OkStatus();
  provenance.made_ms = key.created_ms;
  return WriteNoteRow(sql_, cluster_, ToString(key.id), EncodeProvenance(provenance));
}

absl::Status CheckUsable(const KeyRows& rows) {
  SOTTO_RETURN_IF_ERROR(CheckNotMoved(rows));
  SOTTO_RETURN_IF_ERROR(CheckWellFormed(rows));
  if (!rows.row_status.ok()) return rows.row_status;
  if (rows.keys.empty()) {
    return CodedError(absl::StatusCode::kNotFound, codes::kKeyTableEmpty,
                      "table ClusterKeys has no keys for this cluster yet");
  }
  if (rows.active() != nullptr) return absl::OkStatus();
  return Forbidden(codes::kKeyState,
                   "table ClusterKeys must have exactly one ACTIVE key for this cluster, but has "
                   "none or several");
}

absl::Status CheckNotBehind(const KeyRows& rows, const KeyPolicy& policy) {
  if (!IsBehind(rows, policy.generation_seen)) return absl::OkStatus();
  return Rollback(rows, policy.generation_seen);
}

absl::Status CheckUnused(const ClusterRows& rows, const KeyRow& key) {
  std::vector<std::string> users;
  for (const KeyMember& member : rows.members) {
    if (member.sealing == key.generation) users.push_back(member.name);
  }
  if (users.empty()) return absl::OkStatus();
  return Forbidden(
      codes::kKeyInUse,
      absl::StrCat(absl::StrJoin(users, ", "),
                   users.size() == 1 ? " already encrypts" : " already encrypt", " with ",
                   NameOf(key), "; activate that key instead of removing it"));
}

bool HasUsableRow(const KeyRows& rows, std::string_view cluster, const KeyPolicy& policy,
                  const std::set<KeyId>& former) {
  const absl::StatusOr<SystemsKey> found =
      rows.row_status.ok() ? KeyInSystems(rows, cluster, policy) : rows.row_status;
  if (!found.ok() || found->key == nullptr) return found.ok();
  return !former.contains(found->key->id()) &&
         (!IsWrappedKey(rows.value) || found->key->generation() > rows.newest());
}

absl::Status Forbidden(std::string_view code, const std::string& message) {
  return CodedError(absl::StatusCode::kFailedPrecondition, code, message);
}

std::string NameOf(const KeyRow& key) {
  return absl::StrCat("generation ", key.generation, " (", ToString(key.id), ")");
}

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
      return Forbidden(codes::kKeyState,
                       absl::StrCat("the cluster has already used this key: ", NameOf(*same),
                                    " is ", ToString(same->state).data(), ". Rotate to a new key"));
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
        absl::StrCat(NameOf(*key), " is ", ToString(key->state).data(),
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
  std::string detail = absl::StrCat("was ", ToString(before).data());
  if (!params.lock_out.empty()) {
    absl::StrAppend(&detail, "; locked out: ", absl::StrJoin(params.lock_out, ", "));
  }
  return table.Note(params.actor, "remove", *key, detail);
}

absl::StatusOr<bool> LeaveForeignRow(LockedKeyTable& table, const KeyPolicy& policy,
                                     std::string_view actor);

absl::Status Adopt(LockedKeyTable& table, const KeyPolicy& policy, std::string_view actor) {
  ClusterRows& rows = table.rows();
  if (!rows.keys.empty() || !rows.malformed.empty()) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(rows.row_status);
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key,
                         ParseClusterKey(rows.value, table.cluster(), policy));
  KeyRow row;
  row.generation = std::max<uint64_t>(key->generation(), 1);
  row.id = key->id();
  row.state = KeyState::kActive;
  rows.keys.push_back(row);
  SOTTO_RETURN_IF_ERROR(CheckNotBehind(rows, policy));
  row.value = rows.value;
  row.created_ms = row.activated_ms = table.Now();
  row.actor = std::string(actor);
  SOTTO_RETURN_IF_ERROR(table.Write(row));
  const absl::Status status = table.Note(actor, "adopt", row, "imported from the row " + rows.row);
  WipeText(&row.value);
  return status;
}

absl::Status TakeExternal(LockedKeyTable& table, const KeyPolicy& policy, bool makes_room,
                          size_t keys_max, const std::string& found_by) {
  ClusterRows& rows = table.rows();
  // This also checks that the table is usable and not behind.
  SOTTO_ASSIGN_OR_RETURN(const bool has_left, LeaveForeignRow(table, policy, kActorExternal));
  if (has_left) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const SystemsKey found, KeyInSystems(rows, table.cluster(), policy));
  if (found.key == nullptr) {
    if (found.known->state == KeyState::kActive) return absl::OkStatus();
    KeyRow* known = table.Find(found.known->generation);
    if (known->automatic) return absl::OkStatus();
    known->automatic = true;
    SOTTO_RETURN_IF_ERROR(table.SetState(known, KeyState::kPrepared));
    return table.Note(kActorExternal, "prepare", *known, "found in the row " + rows.row);
  }
  SOTTO_RETURN_IF_ERROR(makes_room ? table.MakeRoom(kActorExternal, keys_max)
                                   : CheckRoom(rows, keys_max));
  if (IsWrappedKey(rows.value) && found.key->generation() <= rows.newest()) {
    return Forbidden(
        codes::kKeyRollback,
        absl::StrCat("the database row ", rows.row, " contains the unknown key ",
                     ToString(found.key->id()), " as generation ", found.key->generation(),
                     ", but the newest generation in table ClusterKeys is ", rows.newest()));
  }
  const uint64_t generation = std::max(found.key->generation(), rows.newest() + 1);
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, WithGeneration(found.key, generation));
  KeyRow row;
  row.generation = generation;
  row.id = key->id();
  row.created_ms = table.Now();
  row.actor = kActorExternal;
  row.automatic = true;
  SOTTO_ASSIGN_OR_RETURN(row.value, KeyRowText(*key, policy));
  const absl::Cleanup wipe = [&row] { WipeText(&row.value); };
  SOTTO_RETURN_IF_ERROR(table.Write(row));
  SOTTO_RETURN_IF_ERROR(table.RecordProvenance(row, {KeyProvenance::kSql, found_by}));
  return table.Note(kActorExternal, "prepare", row, "found in the row " + rows.row);
}

absl::StatusOr<bool> LeaveForeignRow(LockedKeyTable& table, const KeyPolicy& policy,
                                     std::string_view actor) {
  ClusterRows& rows = table.rows();
  SOTTO_RETURN_IF_ERROR(CheckUsable(rows));
  SOTTO_RETURN_IF_ERROR(CheckNotBehind(rows, policy));
  SOTTO_ASSIGN_OR_RETURN(const std::string owner,
                         FindLoadedKeyOwner(table.sql(), table.cluster(), rows));
  if (owner.empty()) return false;
  RequireOwnRow(table.cluster(), &rows);
  const KeyRow& active = *rows.active();
  SOTTO_RETURN_IF_ERROR(WriteSystemsKey(table.sql(), rows, policy,
                                        {table.cluster(), active.value, actor, table.Now()}));
  SOTTO_RETURN_IF_ERROR(table.Note(
      actor, "restore", active,
      absl::StrCat("moved to the row ", rows.row, ", because the shared row has the key of ",
                   absl::CHexEscape(owner))));
  return true;
}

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

namespace sotto {
namespace {

// Clocks of members may differ by this much.
constexpr int64_t kSkewMs = 60'000;

}  // namespace

using key_steps::LockedKeyTable;

KeyTable::KeyTable(std::shared_ptr<Database> database, std::string cluster, Clock clock)
    : database_(std::move(database)),
      cluster_(std::move(cluster)),
      clock_(clock ? std::move(clock) : UnixMillis) {}

KeyTable KeyTable::With(Hook hook) const {
  KeyTable table(database_, cluster_, clock_);
  table.hook_ = std::move(hook);
  return table;
}

absl::Status KeyTable::LockAndRunHook(SqlTransaction& transaction) {
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows,
                         ReadKeyRowsWith(transaction, cluster_, {}, /*lock=*/true));
  return hook_ ? hook_(transaction, rows, /*is_locked=*/true) : absl::OkStatus();
}

absl::Status KeyTable::RunHook() {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(LockAndRunHook(transaction));
    return LockAndRunHook(transaction);  // the hook sees what it has written
  });
}

absl::StatusOr<ClusterRows> KeyTable::Read() {
  SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadWith({.all = true}));
  return ClusterRows::IfComplete(rows).value();
}

absl::StatusOr<KeyRows> KeyTable::ReadWith(const MemberQuery& members) {
  KeyRows rows;
  const auto read = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(rows, ReadKeyRowsWith(transaction, cluster_, members, /*lock=*/false));
    return hook_ ? hook_(transaction, rows, /*is_locked=*/false) : absl::OkStatus();
  };
  SOTTO_RETURN_IF_ERROR(database_->Transact(SqlMode::kRead, read));
  return rows;
}

absl::Status KeyTable::Locked(const Change& change) {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(ClusterRows rows, ReadKeyRows(transaction, cluster_, /*lock=*/true));
    LockedKeyTable table(transaction, rows, cluster_, clock_);
    if (!hook_) return change(table);
    SOTTO_RETURN_IF_ERROR(hook_(transaction, rows, /*is_locked=*/true));
    SOTTO_RETURN_IF_ERROR(change(table));
    return LockAndRunHook(transaction);
  });
}

template <typename T>
absl::StatusOr<T> KeyTable::LockedForValue(
    const std::function<absl::StatusOr<T>(LockedKeyTable&)>& change) {
  T value{};
  const auto keep_value = [&](LockedKeyTable& table) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(value, change(table));
    return absl::OkStatus();
  };
  SOTTO_RETURN_IF_ERROR(Locked(keep_value));
  return value;
}

absl::Status KeyTable::Adopt(const KeyPolicy& policy, std::string_view actor) {
  return Locked([&](LockedKeyTable& table) { return key_steps::Adopt(table, policy, actor); });
}

absl::Status KeyTable::TakeOver(const KeyPolicy& policy, const TakeOverParams& params) {
  return Locked([&](LockedKeyTable& table) { return key_steps::TakeOver(table, policy, params); });
}

absl::StatusOr<KeyTable::Prepared> KeyTable::Prepare(const KeyPolicy& policy,
                                                     const PrepareParams& params) {
  return LockedForValue<Prepared>(
      [&](LockedKeyTable& table) { return key_steps::Prepare(table, policy, params); });
}

absl::Status KeyTable::Activate(const KeyPolicy& policy, const ActivateParams& params) {
  return Locked([&](LockedKeyTable& table) { return key_steps::Activate(table, policy, params); });
}

absl::StatusOr<int64_t> KeyTable::SetRetention(uint64_t generation, int64_t retire_after_ms) {
  const int64_t retire_at_ms = Now() + std::max(retire_after_ms, key_steps::kFlightMs);
  const auto change = [&](LockedKeyTable& table) {
    return key_steps::SetRetireTime(table, generation, retire_at_ms);
  };
  SOTTO_RETURN_IF_ERROR(Locked(change));
  return retire_at_ms;
}

absl::Status KeyTable::Remove(const RemoveParams& params) {
  return Locked([&](LockedKeyTable& table) { return key_steps::Remove(table, params); });
}

absl::StatusOr<bool> KeyTable::LeaveForeignRow(const KeyRows& seen, const KeyPolicy& policy,
                                               std::string_view actor) {
  if (!HasUnknownSharedValue(seen)) return false;
  // Every member sees each UPDATE, so the first check takes no lock.
  const auto read = [&](SqlTransaction& sql) { return FindLoadedKeyOwner(sql, cluster_, seen); };
  SOTTO_ASSIGN_OR_RETURN(const std::string owner,
                         TransactForValue(*database_, SqlMode::kRead, read));
  if (owner.empty()) return false;
  return LockedForValue<bool>(
      [&](LockedKeyTable& table) { return key_steps::LeaveForeignRow(table, policy, actor); });
}

absl::Status KeyTable::TakeExternal(const KeyPolicy& policy, bool makes_room, size_t keys_max,
                                    const std::string& found_by) {
  return Locked([&](LockedKeyTable& table) {
    return key_steps::TakeExternal(table, policy, makes_room, keys_max, found_by);
  });
}

absl::StatusOr<KeyTable::Prepared> KeyTable::Replace(const KeyPolicy& policy, ReplaceReason reason,
                                                     const ReplaceParams& params) {
  return LockedForValue<Prepared>(
      [&](LockedKeyTable& table) { return key_steps::Replace(table, policy, reason, params); });
}

absl::Status KeyTable::Restore(const KeyPolicy& policy, std::span<const HeldKey> held,
                               int64_t retire_after_ms, std::string_view actor, bool has_own_row,
                               std::set<KeyId> known) {
  return Locked([&](LockedKeyTable& table) {
    return key_steps::Restore(table, policy, held, retire_after_ms, actor, has_own_row, known);
  });
}

absl::Status KeyTable::Acknowledge(const KeyMember& member) {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) {
    return WriteKeyMember(transaction, cluster_, member);
  });
}

absl::Status KeyTable::Record(std::span<const KeyMember> members, std::optional<SqlTime> deadline) {
  const auto update = [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    for (const KeyMember& member : members) {
      const auto number = [](const std::optional<uint64_t>& value) {
        return value ? SqlParam(static_cast<int64_t>(*value)) : SqlParam();
      };
      // Never back: an answer may have been under way while the member wrote its own row. But
      // what is of the future was written by a wrong clock.
      SOTTO_RETURN_IF_ERROR(transaction.Defer(
          {"UPDATE ClusterMembers SET GenerationHeld = ?, GenerationSealing = ?, "
           "Trouble = ?, LastSeenAt = ? WHERE ClusterName = ? AND Name = ? AND "
           "(LastSeenAt <= ? OR LastSeenAt > ?)",
           {number(member.held), number(member.sealing), std::string_view(member.trouble),
            member.last_seen_ms, std::string_view(cluster_), std::string_view(member.name),
            member.last_seen_ms, member.last_seen_ms + kSkewMs}}));
    }
    return absl::OkStatus();
  };
  return deadline ? database_->Transact(SqlMode::kLocked, update, *deadline)
                  : database_->Transact(SqlMode::kLocked, update);
}

absl::StatusOr<bool> KeyTable::ForgetMember(std::string_view name) {
  const auto remove = [&](SqlTransaction& transaction) -> absl::StatusOr<bool> {
    SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult result,
        transaction.Run("DELETE FROM ClusterMembers WHERE ClusterName = ? AND Name = ?",
                        {cluster_, name}));
    return result.changed > 0;
  };
  return TransactForValue(*database_, SqlMode::kLocked, remove);
}

absl::StatusOr<std::vector<KeyEvent>> KeyTable::History(size_t limit) {
  return TransactForValue(*database_, SqlMode::kRead,
                          [&](SqlTransaction& sql) { return ReadKeyEvents(sql, cluster_, limit); });
}

absl::StatusOr<std::optional<KeyProvenance>> KeyTable::ReadProvenance(KeyId id) {
  const auto read = [&](SqlTransaction& sql) { return ReadNoteRow(sql, cluster_, ToString(id)); };
  SOTTO_ASSIGN_OR_RETURN(const std::string note,
                         TransactForValue(*database_, SqlMode::kRead, read));
  return DecodeProvenance(note);
}

absl::Status KeyTable::CopyProvenance(KeyId id, const KeyProvenance& provenance) {
  return database_->Transact(SqlMode::kLocked, [&](SqlTransaction& transaction) -> absl::Status {
    SOTTO_ASSIGN_OR_RETURN(const std::string note,
                           ReadNoteRow(transaction, cluster_, ToString(id)));
    if (!note.empty()) return absl::OkStatus();
    return WriteNoteRow(transaction, cluster_, ToString(id), EncodeProvenance(provenance));
  });
}

}  // namespace sotto
