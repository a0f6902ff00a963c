#include "store/key_row_choice.h"

#include <cstdint>

#include "crypto/kek/envelope.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "store/systems_rows.h"
#include "store/tables/owner_rows.h"

namespace sotto {
namespace {

enum class RowContent : uint8_t { kMissing, kWrappedKey, kOther };

absl::StatusOr<RowContent> ContentOfRow(SqlTransaction& transaction, std::string_view row) {
  absl::StatusOr<std::string> value = ReadSystemsRow(transaction, row);
  const std::string code = ErrorCode(value.status());
  if (code == codes::kRowMissing) return RowContent::kMissing;
  if (code.starts_with("KEY_")) return RowContent::kOther;  // for example NULL, or too long
  SOTTO_RETURN_IF_ERROR(value.status());
  const bool is_wrapped = IsWrappedKey(*value);
  WipeText(&*value);
  return is_wrapped ? RowContent::kWrappedKey : RowContent::kOther;
}

}  // namespace

absl::StatusOr<std::string> ChooseKeyRow(SqlTransaction& transaction, std::string_view cluster,
                                         std::string_view row, std::string_view value,
                                         bool is_sole_reader, bool has_tables) {
  if (row != kClusterKeyRow || !IsWrappedKey(value)) return std::string(row);
  if (has_tables) {
    SOTTO_ASSIGN_OR_RETURN(const std::string user,
                           FindSharedRowUser(transaction, cluster, /*only_readers=*/true));
    if (!user.empty()) return ClusterKeyRowOf(cluster);
  }
  if (is_sole_reader) return std::string(row);
  const std::string own_rows = ClusterKeyRowOf("%");
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult foreign,
      transaction.Run("SELECT Name FROM Systems WHERE Name <> ? AND Name NOT LIKE ? LIMIT 1",
                      {kClusterKeyRow, std::string_view(own_rows)}));
  if (foreign.rows.empty()) return std::string(row);
  // Only sotto can be using a row that is already wrapped.
  SOTTO_ASSIGN_OR_RETURN(const RowContent content, ContentOfRow(transaction, row));
  return content == RowContent::kWrappedKey ? std::string(row) : ClusterKeyRowOf(cluster);
}

}  // namespace sotto
