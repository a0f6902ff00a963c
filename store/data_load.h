// Detects that another program may be about to load a dump into the database.
//
// The dump contains sotto's rows and tables too. If sotto wrote them first, the load would fail on
// the duplicates (decision 0056). Threads: as the database. Errors: those of sql.h.
#ifndef SOTTO_STORE_DATA_LOAD_H_
#define SOTTO_STORE_DATA_LOAD_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "store/sql/database.h"

namespace sotto {

// Whether the role sees a table that is not sotto's. Always false on SQLite, which is restored by
// replacing the file.
absl::StatusOr<bool> HasForeignTables(Database& database);
// The same in a transaction. This one also examines an SQLite file.
absl::StatusOr<bool> HasForeignTables(SqlTransaction& transaction);

absl::StatusOr<bool> IsSystemsEmpty(SqlTransaction& transaction);

// For a database that another program uses. Returns KEY_MISSING while Systems is empty, and
// DB_TABLE_MISSING while it is missing.
absl::Status CheckDataLoaded(Database& database);

}  // namespace sotto

#endif  // SOTTO_STORE_DATA_LOAD_H_
