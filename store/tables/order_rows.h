// The orders and labels (key_labels.h) in the database, beside the keys.
//
// They are rows of ClusterKeyHistory with At = -1. The history skips such rows, and an existing
// database needs no new table and no new grant. The row with the Id "labels" holds the encoded
// labels in base64. The row "own-row" marks a cluster that has its own Systems row. Each other row
// holds one CA-signed line of the cluster record.
// Threads: as the transaction. Errors: as sql.h.
#ifndef SOTTO_STORE_TABLES_ORDER_ROWS_H_
#define SOTTO_STORE_TABLES_ORDER_ROWS_H_

#include <set>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/eviction.h"
#include "store/sql/database.h"

namespace sotto {

// The statements of ReadLabelsRow and HasOwnRowMarker, for SqlTransaction::Prefetch.
SqlStatement LabelsRowQuery(std::string_view cluster);
SqlStatement OwnRowMarkerQuery(std::string_view cluster);

// Empty if the row is missing or damaged.
absl::StatusOr<std::string> ReadLabelsRow(SqlTransaction& transaction, std::string_view cluster);
absl::Status WriteLabelsRow(SqlTransaction& transaction, std::string_view cluster,
                            const std::string& labels);

absl::StatusOr<bool> HasOwnRowMarker(SqlTransaction& transaction, std::string_view cluster);
absl::Status WriteOwnRowMarker(SqlTransaction& transaction, std::string_view cluster);

absl::StatusOr<std::set<std::string>> ReadEvictionRows(SqlTransaction& transaction,
                                                       std::string_view cluster);
// Afterwards the table has exactly these lines.
absl::Status WriteEvictionRows(SqlTransaction& transaction, std::string_view cluster,
                               std::set<std::string> lines);

// FAILED_PRECONDITION EVICTED if `evictions` covers this certificate of the host `name`.
absl::Status CheckNotEvicted(const Evictions& evictions, const std::string& name,
                             std::string_view certificate_pem);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_ORDER_ROWS_H_
