// Chooses the row of the Systems table that a cluster key is written to.
//
// Another program that uses the table may read ClusterEncryptionKey, and cannot decode a wrapped
// key. Such a key therefore goes to ClusterEncryptionKey:CLUSTER, which takes precedence for sotto.
// Threads: as the transaction. Errors: those of systems_rows.h.
#ifndef SOTTO_STORE_KEY_ROW_CHOICE_H_
#define SOTTO_STORE_KEY_ROW_CHOICE_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/sql/database.h"

namespace sotto {

// The row for `value`. `row` is the one that the cluster uses so far, and need not exist.
// `is_sole_reader` is that of KeyPolicy.
// With `has_tables`, another cluster that uses the row counts like another program.
absl::StatusOr<std::string> ChooseKeyRow(SqlTransaction& transaction, std::string_view cluster,
                                         std::string_view row, std::string_view value,
                                         bool is_sole_reader, bool has_tables = false);

}  // namespace sotto

#endif  // SOTTO_STORE_KEY_ROW_CHOICE_H_
