#include "store/tables/locked_key_table.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/tables/note_rows.h"

namespace sotto::key_steps {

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

}  // namespace sotto::key_steps
