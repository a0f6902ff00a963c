// The SQL behind a cluster's identity (decision 0057): the evidence of whose rows a database holds,
// and the writes that separate two clusters.
//
// Threads: as the transaction or the database. Errors: those of systems_rows.h.
#ifndef SOTTO_STORE_TABLES_OWNER_ROWS_H_
#define SOTTO_STORE_TABLES_OWNER_ROWS_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/key_rows.h"

namespace sotto {

// The note (note_rows.h) that holds the identity.
inline constexpr std::string_view kIdentityNote = "identity";

// A member other than `node` that has a row; empty if there is none.
absl::StatusOr<std::string> FindOtherMember(SqlTransaction& transaction, std::string_view cluster,
                                            std::string_view node);
// Another cluster whose key is in the shared Systems row; empty if there is none.
absl::StatusOr<std::string> FindSharedRowUser(SqlTransaction& transaction,
                                              std::string_view cluster);

// Stores `key` in the cluster's own Systems row if the cluster has no key yet and another cluster
// uses the database. Returns whether it did.
absl::StatusOr<bool> AddRowBesideOtherClusters(Database& database, const ClusterKeyRef& key,
                                               const KeyPolicy& policy);

// Deletes all rows under the cluster's name, and makes `key` its only key. The shared Systems row
// stays unchanged if anyone else may read it, or if `has_own_row`. Returns the row with the key.
absl::StatusOr<std::string> ReplaceClusterRows(SqlTransaction& transaction, const ClusterKey& key,
                                               const KeyPolicy& policy, bool has_own_row,
                                               const KeyEvent& event);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_OWNER_ROWS_H_
