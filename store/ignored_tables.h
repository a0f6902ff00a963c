// Finds an application's tables that sotto does not use, although they have the name of one that it
// does use.
//
// Threads: as Database. It only reads. Errors: those of sql.h.
#ifndef SOTTO_STORE_IGNORED_TABLES_H_
#define SOTTO_STORE_IGNORED_TABLES_H_

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "store/sql/database.h"

namespace sotto {

struct TableAdvice {
  std::string problem;  // starts in lower case
  std::string fix;

  std::string Text() const { return problem + ". " + fix; }
};

// The Systems tables in other schemas, or with another letter case. The result is also empty if the
// catalog cannot be read.
std::optional<TableAdvice> FindOtherSystemsTables(Database& database);

// The Systems and ClusterDiscovery tables that sotto's own tables hide on PostgreSQL, or else their
// twins (twin_tables.h). Earlier releases could create such tables. If `own_row` is not empty, the
// fix copies the cluster's key to that row, for a cluster that cannot use the application's key.
absl::StatusOr<std::optional<TableAdvice>> FindHiddenTables(Database& database,
                                                            std::string_view own_row);

// A key of `cluster` in the Systems table that sotto used before its search path changed. The
// result is also empty if the role may not read that table.
std::optional<TableAdvice> FindAbandonedKey(Database& database, std::string_view cluster);

}  // namespace sotto

#endif  // SOTTO_STORE_IGNORED_TABLES_H_
