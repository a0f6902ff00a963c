#include "store/tables/key_import.h"

#include <algorithm>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/tables/owner_rows.h"
#include "store/tables/systems_key.h"

namespace sotto::key_steps {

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

}  // namespace sotto::key_steps
