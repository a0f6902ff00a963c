#include "store/tables/owner_rows.h"

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/discovery.h"
#include "store/files/file_rules.h"
#include "store/schema.h"
#include "store/systems_rows.h"
#include "store/tables/systems_key.h"

namespace sotto {
namespace {

absl::StatusOr<std::string> FirstTextOf(const absl::StatusOr<SqlResult>& result) {
  SOTTO_RETURN_IF_ERROR(result.status());
  const std::string* text = result->Text(0, 0);
  return text == nullptr ? std::string() : *text;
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

}  // namespace

absl::StatusOr<std::string> FindOtherMember(SqlTransaction& transaction, std::string_view cluster,
                                            std::string_view node) {
  return FirstTextOf(
      transaction.Run("SELECT Name FROM ClusterMembers WHERE ClusterName = ? AND Name <> ? LIMIT 1",
                      {cluster, node}));
}

absl::StatusOr<std::string> FindSharedRowUser(SqlTransaction& transaction,
                                              std::string_view cluster) {
  // A join would fail on MySQL if the two tables have different collations.
  absl::StatusOr<std::string> value = ReadSystemsRow(transaction, kClusterKeyRow);
  const std::string code = ErrorCode(value.status());
  if (code == codes::kRowMissing || code.starts_with("KEY_")) return std::string();
  SOTTO_RETURN_IF_ERROR(value.status());
  const absl::Cleanup wipe = [&value] { WipeText(&*value); };
  SOTTO_ASSIGN_OR_RETURN(const SqlResult others,
                         transaction.Run("SELECT ClusterName, Value FROM ClusterKeys WHERE "
                                         "ClusterName <> ? AND State <> 'REMOVED' LIMIT 4096",
                                         {cluster}));
  for (size_t i = 0; i < others.rows.size(); ++i) {
    const std::string *name = others.Text(i, 0), *key = others.Text(i, 1);
    if (name != nullptr && key != nullptr && *key == *value) return *name;
  }
  return std::string();
}

absl::StatusOr<bool> AddRowBesideOtherClusters(Database& database, const ClusterKeyRef& key,
                                               const KeyPolicy& policy) {
  const std::string& cluster = key->cluster();
  bool is_added = false;
  const auto add = [&](SqlTransaction& transaction) -> absl::Status {
    is_added = false;
    SOTTO_ASSIGN_OR_RETURN(const bool has_others, HasOtherClusters(transaction, cluster));
    if (!has_others) return absl::OkStatus();
    SOTTO_ASSIGN_OR_RETURN(KeyRows rows, ReadKeyRows(transaction, cluster, /*lock=*/false));
    if (!rows.keys.empty() || rows.row != kClusterKeyRow) return absl::OkStatus();
    RequireOwnRow(cluster, &rows);
    SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef first, WithGeneration(key, 1));
    SOTTO_ASSIGN_OR_RETURN(std::string value, KeyRowText(*first, policy));
    const absl::Cleanup wipe = [&value] { WipeText(&value); };
    is_added = true;
    return WriteSystemsKey(transaction, rows, policy,
                           {cluster, value, "", 0, UnknownKeyRule::kKeep});
  };
  const absl::Status status = database.Transact(SqlMode::kWrite, add);
  // The database has only Systems, or the role can use nothing else.
  if (!is_added && (ErrorCode(status) == codes::kDbTableMissing || IsNotAllowed(status)))
    return false;
  SOTTO_RETURN_IF_ERROR(status);
  return is_added;
}

absl::StatusOr<std::string> ReplaceClusterRows(SqlTransaction& transaction, const ClusterKey& key,
                                               const KeyPolicy& policy, bool has_own_row,
                                               const KeyEvent& event) {
  const std::string_view cluster = key.cluster();
  SOTTO_ASSIGN_OR_RETURN(KeyRows rows, ReadKeyRows(transaction, cluster, /*lock=*/false));
  SOTTO_ASSIGN_OR_RETURN(const bool has_others, HasOtherClusters(transaction, cluster));
  if (has_own_row || has_others || !rows.foreign_row.empty()) RequireOwnRow(cluster, &rows);
  for (const char* table : {"ClusterKeys", "ClusterMembers", "ClusterKeyHistory", "ClusterMoves"}) {
    const std::string sql = absl::StrCat("DELETE FROM ", table, " WHERE ClusterName = ?");
    SOTTO_RETURN_IF_ERROR(transaction.Run(sql, {cluster}).status());
  }
  constexpr char kDeleteHints[] = "DELETE FROM ClusterDiscovery WHERE Type = ? AND ClusterName = ?";
  SOTTO_RETURN_IF_ERROR(transaction.Run(kDeleteHints, {kDiscoveryType, cluster}).status());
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
  SOTTO_RETURN_IF_ERROR(NotifyKeys(transaction, cluster));
  return rows.row;
}

}  // namespace sotto
