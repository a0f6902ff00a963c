#include "store/tables/order_rows.h"

#include <map>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/eviction.h"

namespace sotto {
namespace {

constexpr char kFromOrderRows[] = " FROM ClusterKeyHistory WHERE ClusterName = ? AND At = -1 AND ";
constexpr std::string_view kLabelsId = "labels";
constexpr std::string_view kOwnRowId = "own-row";

absl::Status WriteOrderRow(SqlTransaction& transaction, std::string_view cluster,
                           std::string_view id, std::string_view text) {
  SOTTO_RETURN_IF_ERROR(transaction.CheckOwner());
  constexpr std::string_view kColumns[] = {"ClusterName", "At", "Id", "Action", "Detail"};
  return transaction.Defer({SqlUpsert(transaction.dialect(), "ClusterKeyHistory", kColumns, 3),
                            {cluster, int64_t{-1}, id, std::string_view("order"), text}});
}

absl::StatusOr<std::map<std::string, std::string>> EvictionRowsById(SqlTransaction& transaction,
                                                                    std::string_view cluster) {
  // Each eviction has two lines.
  const std::string sql = absl::StrCat("SELECT Id, Detail", kFromOrderRows,
                                       "Id NOT IN (?, ?) LIMIT ", 2 * Evictions::kMax);
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result,
                         transaction.Run(sql, {cluster, kLabelsId, kOwnRowId}));
  std::map<std::string, std::string> rows;
  for (size_t i = 0; i < result.rows.size(); ++i) {
    const std::string *id = result.Text(i, 0), *line = result.Text(i, 1);
    if (id != nullptr && line != nullptr) rows[*id] = *line;
  }
  return rows;
}

}  // namespace

SqlStatement LabelsRowQuery(std::string_view cluster) {
  return {absl::StrCat("SELECT Detail", kFromOrderRows, "Id = ?"), {cluster, kLabelsId}};
}

SqlStatement OwnRowMarkerQuery(std::string_view cluster) {
  return {absl::StrCat("SELECT Id", kFromOrderRows, "Id = ?"), {cluster, kOwnRowId}};
}

absl::StatusOr<std::string> ReadLabelsRow(SqlTransaction& transaction, std::string_view cluster) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(LabelsRowQuery(cluster)));
  const std::string* text = result.Text(0, 0);
  std::string labels;
  return text != nullptr && absl::Base64Unescape(*text, &labels) ? labels : std::string();
}

absl::Status WriteLabelsRow(SqlTransaction& transaction, std::string_view cluster,
                            const std::string& labels) {
  return WriteOrderRow(transaction, cluster, kLabelsId, absl::Base64Escape(labels));
}

absl::StatusOr<bool> HasOwnRowMarker(SqlTransaction& transaction, std::string_view cluster) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(OwnRowMarkerQuery(cluster)));
  return !result.rows.empty();
}

absl::Status WriteOwnRowMarker(SqlTransaction& transaction, std::string_view cluster) {
  return WriteOrderRow(transaction, cluster, kOwnRowId, "");
}

absl::StatusOr<std::set<std::string>> ReadEvictionRows(SqlTransaction& transaction,
                                                       std::string_view cluster) {
  SOTTO_ASSIGN_OR_RETURN(const auto rows, EvictionRowsById(transaction, cluster));
  std::set<std::string> lines;
  for (const auto& [id, line] : rows) lines.insert(line);
  return lines;
}

absl::Status WriteEvictionRows(SqlTransaction& transaction, std::string_view cluster,
                               std::set<std::string> lines) {
  SOTTO_ASSIGN_OR_RETURN(const auto rows, EvictionRowsById(transaction, cluster));
  const std::string remove = absl::StrCat("DELETE", kFromOrderRows, "Id = ?");
  for (const auto& [id, line] : rows) {
    if (lines.erase(line) != 0) continue;
    SOTTO_RETURN_IF_ERROR(transaction.Defer({remove, {cluster, id}}));
  }
  for (const std::string& line : lines) {
    SOTTO_RETURN_IF_ERROR(
        WriteOrderRow(transaction, cluster, absl::StrCat(ShortDigest(line)), line));
  }
  return absl::OkStatus();
}

absl::Status CheckNotEvicted(const Evictions& evictions, const std::string& name,
                             std::string_view certificate_pem) {
  const int64_t until_ms = evictions.UntilMs(name);
  if (until_ms == 0) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef own, Certificate::FromPem(certificate_pem));
  if (until_ms < AdmittedMs(*own)) return absl::OkStatus();
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kEvicted,
                    absl::StrCat(name, " has been evicted, so it no longer uses the database"));
}

}  // namespace sotto
