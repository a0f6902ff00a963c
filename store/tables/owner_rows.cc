#include "store/tables/owner_rows.h"

#include <algorithm>
#include <map>
#include <optional>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/discovery.h"
#include "store/files/file_rules.h"
#include "store/systems_rows.h"
#include "store/tables/key_queries.h"
#include "store/tables/left_key.h"
#include "store/tables/note_rows.h"
#include "store/tables/order_rows.h"
#include "store/tables/systems_key.h"

namespace sotto {
namespace {

// The digest of the key that a take-over without --compromised has left in the shared row. Nodes
// ignore this note, because a staging cluster has never used that key.
constexpr std::string_view kTakenOverKeyNote = "taken-over-key";

absl::StatusOr<std::string> FirstTextOf(const absl::StatusOr<SqlResult>& result) {
  SOTTO_RETURN_IF_ERROR(result.status());
  const std::string* text = result->Text(0, 0);
  return text == nullptr ? std::string() : *text;
}

absl::StatusOr<std::set<std::string>> HoldersAmong(SqlTransaction& transaction,
                                                   const SqlStatement& query,
                                                   std::string_view value) {
  std::set<std::string> holders;
  if (value.empty()) return holders;
  // The value is compared here, because the server may log a statement's parameters.
  SOTTO_ASSIGN_OR_RETURN(const SqlResult keys, transaction.Run(query));
  std::map<std::string, std::string> ids;  // the fingerprint of `value` in each cluster
  for (size_t i = 0; i < keys.rows.size(); ++i) {
    const std::string *name = keys.Text(i, 0), *id = keys.Text(i, 1), *stored = keys.Text(i, 2);
    if (name == nullptr || id == nullptr || id->empty()) continue;
    if (!ids.contains(*name)) {
      const auto key =
          ParseClusterKey(value, *name, {.allow_weak = true, .allow_hex_looking = true});
      ids[*name] = key.ok() ? ToString((*key)->id()) : "";
    }
    if (*id == ids[*name] || (stored != nullptr && *stored == value)) holders.insert(*name);
  }
  return holders;
}

// Whether another cluster uses the shared row, which holds `value`. A stopped cluster may not have
// imported that value yet.
absl::StatusOr<bool> IsSharedRowUsed(SqlTransaction& transaction, std::string_view cluster,
                                     std::string_view value) {
  SOTTO_ASSIGN_OR_RETURN(const auto others, ListOtherClusters(transaction, cluster));
  SOTTO_ASSIGN_OR_RETURN(const auto holders, FindKeyHolders(transaction, value));
  for (const std::string& name : others) {
    SOTTO_ASSIGN_OR_RETURN(const KeyRows rows, ReadKeysOnly(transaction, name));
    SOTTO_ASSIGN_OR_RETURN(const bool has_marker, HasOwnRowMarker(transaction, name));
    if (rows.row != kClusterKeyRow || has_marker) continue;
    SOTTO_ASSIGN_OR_RETURN(const std::string member, FindOtherMember(transaction, name, ""));
    if (!member.empty() || holders.contains(name)) return true;
  }
  return false;
}

// The key in the shared row, if the rows that a take-over deletes or has deleted used it.
absl::StatusOr<std::optional<LeftKey>> FindUsedSharedKey(SqlTransaction& transaction,
                                                         std::string_view cluster,
                                                         const KeyRows& rows,
                                                         const KeyPolicy& policy) {
  SOTTO_ASSIGN_OR_RETURN(const LeftKeySearch left, FindLeftKey(transaction, cluster, rows, policy));
  if (left.found) return left.found;
  SOTTO_ASSIGN_OR_RETURN(const std::string note,
                         ReadNoteRow(transaction, cluster, kTakenOverKeyNote));
  SOTTO_ASSIGN_OR_RETURN(std::string value, ReadSharedRow(transaction));
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  const uint64_t digest = ShortDigest(value);
  // A thief could read the cluster's row, even if no node has imported its value yet.
  const bool is_used = rows.row == kClusterKeyRow || note == std::to_string(digest);
  if (value.empty() || !is_used) return std::nullopt;
  return LeftKey{digest, KeyId{}};
}

// The rows of ClusterKeyHistory with a negative time are orders, notes and locks.
absl::Status DeleteAllButEvents(SqlTransaction& transaction, std::string_view cluster) {
  for (const char* sql : {"DELETE FROM ClusterKeys WHERE ClusterName = ?",
                          "DELETE FROM ClusterMembers WHERE ClusterName = ?",
                          "DELETE FROM ClusterKeyHistory WHERE ClusterName = ? AND At < 0",
                          "DELETE FROM ClusterMoves WHERE ClusterName = ?"}) {
    SOTTO_RETURN_IF_ERROR(transaction.Run(sql, {cluster}).status());
  }
  constexpr char kDeleteHints[] = "DELETE FROM ClusterDiscovery WHERE Type = ? AND ClusterName = ?";
  return transaction.Run(kDeleteHints, {kDiscoveryType, cluster}).status();
}

// `rows` are the cluster's rows from before their deletion.
absl::Status WriteOnlyKey(SqlTransaction& transaction, const KeyRows& rows, const ClusterKey& key,
                          const KeyPolicy& policy, const KeyEvent& event) {
  const std::string_view cluster = key.cluster();
  KeyRow row;
  row.generation = key.generation();
  row.id = key.id();
  row.state = KeyState::kActive;
  row.created_ms = row.activated_ms = event.at_ms;
  row.actor = event.actor;
  SOTTO_ASSIGN_OR_RETURN(row.value, KeyRowText(key, policy));
  const absl::Cleanup wipe = [&row] { WipeText(&row.value); };
  SOTTO_RETURN_IF_ERROR(
      WriteSystemsKey(transaction, rows, policy,
                      {cluster, row.value, event.actor, event.at_ms, UnknownKeyRule::kReplace}));
  SOTTO_RETURN_IF_ERROR(InsertKeyRow(transaction, cluster, row));
  SOTTO_RETURN_IF_ERROR(InsertKeyEvent(transaction, cluster, event));
  return NotifyKeys(transaction, cluster);
}

}  // namespace

absl::StatusOr<bool> HasClusterRows(SqlTransaction& transaction, std::string_view cluster) {
  for (const char* table : {"ClusterKeyHistory", "ClusterKeys", "ClusterMembers", "ClusterMoves"}) {
    SOTTO_ASSIGN_OR_RETURN(
        const SqlResult rows,
        transaction.Run(absl::StrCat("SELECT 1 FROM ", table, " WHERE ClusterName = ? LIMIT 1"),
                        {cluster}));
    if (!rows.rows.empty()) return true;
  }
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult hints,
      transaction.Run("SELECT 1 FROM ClusterDiscovery WHERE Type = ? AND ClusterName = ? LIMIT 1",
                      {kDiscoveryType, cluster}));
  return !hints.rows.empty();
}

// A new cluster writes its identity before its first key.
absl::StatusOr<bool> HasOtherClusters(SqlTransaction& transaction, std::string_view cluster) {
  for (const char* sql :
       {"SELECT 1 FROM ClusterKeys WHERE ClusterName <> ? LIMIT 1",
        "SELECT 1 FROM ClusterKeyHistory WHERE ClusterName <> ? AND At = -2 LIMIT 1"}) {
    SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(sql, {cluster}));
    if (!result.rows.empty()) return true;
  }
  return false;
}

absl::StatusOr<std::set<std::string>> ListOtherClusters(SqlTransaction& transaction,
                                                        std::string_view cluster) {
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run(
          "SELECT DISTINCT ClusterName FROM ClusterKeys WHERE ClusterName <> ? LIMIT 4096",
          {cluster}));
  std::set<std::string> names;
  for (size_t i = 0; i < result.rows.size(); ++i) {
    if (const std::string* name = result.Text(i, 0)) names.insert(*name);
  }
  return names;
}

absl::StatusOr<std::string> FindClusterWithMembers(SqlTransaction& transaction,
                                                   std::string_view cluster) {
  // Unlike <>, two ranges let the server skip this cluster's rows.
  return FirstTextOf(transaction.Run(
      "SELECT ClusterName FROM ClusterMembers WHERE ClusterName < ? OR ClusterName > ? LIMIT 1",
      {cluster, cluster}));
}

absl::StatusOr<std::set<std::string>> FindKeyHolders(SqlTransaction& transaction,
                                                     std::string_view value) {
  return HoldersAmong(transaction, AllKeysQuery(), value);
}

absl::StatusOr<std::string> FindLoadedKeyOwner(SqlTransaction& transaction,
                                               std::string_view cluster, const KeyRows& rows) {
  if (!HasUnknownSharedValue(rows)) return std::string();
  SOTTO_ASSIGN_OR_RETURN(
      const auto holders,
      HoldersAmong(transaction, EarlierKeysQuery(rows.active()->created_ms), rows.value));
  if (holders.contains(std::string(cluster))) return std::string();
  for (const std::string& name : holders) {
    // A former cluster has the marker and no members. An operator may reuse its key.
    SOTTO_ASSIGN_OR_RETURN(const bool has_marker, HasOwnRowMarker(transaction, name));
    SOTTO_ASSIGN_OR_RETURN(const std::string member, FindOtherMember(transaction, name, ""));
    if (!has_marker || !member.empty()) return name;
  }
  return std::string();
}

bool HasUnknownSharedValue(const KeyRows& rows) {
  return rows.row == kClusterKeyRow && rows.row_status.ok() && rows.active() != nullptr &&
         std::ranges::find(rows.keys, rows.value, &KeyRow::value) == rows.keys.end();
}

absl::StatusOr<std::string> ReadSharedRow(SqlTransaction& transaction) {
  absl::StatusOr<std::string> value = ReadSystemsRow(transaction, kClusterKeyRow);
  const std::string code = ErrorCode(value.status());
  if (code == codes::kRowMissing || code.starts_with("KEY_")) return std::string();
  return value;
}

absl::StatusOr<std::string> FindOtherMember(SqlTransaction& transaction, std::string_view cluster,
                                            std::string_view node) {
  return FirstTextOf(
      transaction.Run("SELECT Name FROM ClusterMembers WHERE ClusterName = ? AND Name <> ? LIMIT 1",
                      {cluster, node}));
}

absl::StatusOr<std::string> FindSharedRowUser(SqlTransaction& transaction, std::string_view cluster,
                                              bool only_readers) {
  // A join would fail on MySQL if the two tables have different collations.
  SOTTO_ASSIGN_OR_RETURN(std::string value, ReadSharedRow(transaction));
  if (value.empty()) return std::string();
  const absl::Cleanup wipe = [&value] { WipeText(&value); };
  SOTTO_ASSIGN_OR_RETURN(const SqlResult others,
                         transaction.Run("SELECT ClusterName, Value FROM ClusterKeys WHERE "
                                         "ClusterName <> ? AND State <> 'REMOVED' LIMIT 4096",
                                         {cluster}));
  for (size_t i = 0; i < others.rows.size(); ++i) {
    const std::string *name = others.Text(i, 0), *key = others.Text(i, 1);
    if (name == nullptr || key == nullptr || *key != value) continue;
    SOTTO_ASSIGN_OR_RETURN(const bool has_own_row, HasOwnRowMarker(transaction, *name));
    if (!only_readers || !has_own_row) return *name;
  }
  return std::string();
}

absl::Status DeleteClusterRows(SqlTransaction& transaction, std::string_view cluster) {
  SOTTO_RETURN_IF_ERROR(DeleteAllButEvents(transaction, cluster));
  return transaction.Run("DELETE FROM ClusterKeyHistory WHERE ClusterName = ?", {cluster}).status();
}

absl::StatusOr<std::string> ReplaceClusterRows(SqlTransaction& transaction, const ClusterKey& key,
                                               const KeyPolicy& policy, bool has_own_row,
                                               const KeyEvent& event) {
  const std::string_view cluster = key.cluster();
  SOTTO_ASSIGN_OR_RETURN(KeyRows rows, ReadKeyRows(transaction, cluster, /*lock=*/false));
  SOTTO_ASSIGN_OR_RETURN(const bool has_others, HasOtherClusters(transaction, cluster));
  SOTTO_ASSIGN_OR_RETURN(const auto left, FindUsedSharedKey(transaction, cluster, rows, policy));
  const bool has_other_reader = !rows.foreign_row.empty() && !policy.is_sole_reader;
  if (has_own_row || has_others || has_other_reader) RequireOwnRow(cluster, &rows);
  SOTTO_RETURN_IF_ERROR(DeleteClusterRows(transaction, cluster));
  SOTTO_RETURN_IF_ERROR(WriteOnlyKey(transaction, rows, key, policy, event));
  if (left && !rows.keys.empty()) {
    SOTTO_ASSIGN_OR_RETURN(const KeyRows written, ReadKeysOnly(transaction, cluster));
    if (written.row != kClusterKeyRow) {
      SOTTO_RETURN_IF_ERROR(
          WriteNoteRow(transaction, cluster, kTakenOverKeyNote, std::to_string(left->digest)));
    }
  }
  return rows.row;
}

absl::StatusOr<std::string> ReplaceCompromisedRows(SqlTransaction& transaction,
                                                   const ClusterKey& key, const KeyPolicy& policy,
                                                   bool has_own_row, const KeyEvent& event) {
  const std::string_view cluster = key.cluster();
  SOTTO_ASSIGN_OR_RETURN(KeyRows rows, ReadKeyRows(transaction, cluster, /*lock=*/false));
  if (has_own_row) RequireOwnRow(cluster, &rows);
  SOTTO_ASSIGN_OR_RETURN(auto left, FindUsedSharedKey(transaction, cluster, rows, policy));
  if (rows.row == kClusterKeyRow) {
    SOTTO_ASSIGN_OR_RETURN(const bool is_used, IsSharedRowUsed(transaction, cluster, rows.value));
    if (is_used) RequireOwnRow(cluster, &rows);
  }
  SOTTO_RETURN_IF_ERROR(DeleteAllButEvents(transaction, cluster));
  SOTTO_RETURN_IF_ERROR(WriteOnlyKey(transaction, rows, key, policy, event));
  SOTTO_ASSIGN_OR_RETURN(const KeyRows written, ReadKeysOnly(transaction, cluster));
  if (written.row != kClusterKeyRow && left) {
    left->is_stolen = true;
    SOTTO_RETURN_IF_ERROR(RecordLeftKey(transaction, cluster, *left));
  }
  return written.row;
}

}  // namespace sotto
