// The SQL behind a cluster's identity (decision 0057): the evidence of whose rows a database holds,
// and the writes that separate two clusters.
//
// Threads: as the transaction or the database. Errors: those of systems_rows.h.
#ifndef SOTTO_STORE_TABLES_OWNER_ROWS_H_
#define SOTTO_STORE_TABLES_OWNER_ROWS_H_

#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/tables/key_rows.h"

namespace sotto {

// The note (note_rows.h) that holds the identity.
inline constexpr std::string_view kIdentityNote = "identity";
// The note that changes with every write of an access removal's marker.
inline constexpr char kMarkerStampNote[] = "access";
// The note by which a cluster with its own row notices a change of the shared row.
inline constexpr std::string_view kSharedRowNote = "shared-row";

// A member other than `node` that has a row; empty if there is none.
absl::StatusOr<std::string> FindOtherMember(SqlTransaction& transaction, std::string_view cluster,
                                            std::string_view node);
// Whether one of sotto's own tables has a row of this cluster.
absl::StatusOr<bool> HasClusterRows(SqlTransaction& transaction, std::string_view cluster);
// Whether another cluster has keys or an identity, with or without members.
absl::StatusOr<bool> HasOtherClusters(SqlTransaction& transaction, std::string_view cluster);
// The other clusters that have keys.
absl::StatusOr<std::set<std::string>> ListOtherClusters(SqlTransaction& transaction,
                                                        std::string_view cluster);
// Another cluster that has a member row; empty if there is none.
absl::StatusOr<std::string> FindClusterWithMembers(SqlTransaction& transaction,
                                                   std::string_view cluster);
// The clusters that have the key in `value`. For a plain key, also those that have removed it.
absl::StatusOr<std::set<std::string>> FindKeyHolders(SqlTransaction& transaction,
                                                     std::string_view value);
// Whether the cluster uses the shared Systems row, and none of its keys has that row's value.
bool HasUnknownSharedValue(const KeyRows& rows);
// The cluster whose dump has brought such a value; empty if there is none. That cluster had the key
// before this one wrote its active key. A neighbour imports an updated key later than that.
absl::StatusOr<std::string> FindLoadedKeyOwner(SqlTransaction& transaction,
                                               std::string_view cluster, const KeyRows& rows);
// The value of the shared Systems row; empty if it is missing or not text. The caller wipes it.
absl::StatusOr<std::string> ReadSharedRow(SqlTransaction& transaction);
// Another cluster whose key is in the shared Systems row; empty if there is none.
// `only_readers` leaves out the clusters that have changed to a row of their own.
absl::StatusOr<std::string> FindSharedRowUser(SqlTransaction& transaction, std::string_view cluster,
                                              bool only_readers = false);

// Deletes all rows under the cluster's name, except in Systems.
absl::Status DeleteClusterRows(SqlTransaction& transaction, std::string_view cluster);
// Deletes all rows under the cluster's name, and makes `key` its only key. The shared Systems row
// stays unchanged if anyone else may read it, or if `has_own_row`. Returns the row with the key.
absl::StatusOr<std::string> ReplaceClusterRows(SqlTransaction& transaction, const ClusterKey& key,
                                               const KeyPolicy& policy, bool has_own_row,
                                               const KeyEvent& event);
// The same for the cluster's own rows after a compromise. The history's events stay, and the key
// replaces the one in the row that the cluster used. If another cluster uses that row, or
// ChooseKeyRow protects it, the old key stays there and is recorded as stolen (left_key.h).
absl::StatusOr<std::string> ReplaceCompromisedRows(SqlTransaction& transaction,
                                                   const ClusterKey& key, const KeyPolicy& policy,
                                                   bool has_own_row, const KeyEvent& event);

}  // namespace sotto

#endif  // SOTTO_STORE_TABLES_OWNER_ROWS_H_
