#include "store/data_load.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/schema.h"

namespace sotto {

absl::StatusOr<bool> HasForeignTables(SqlTransaction& transaction) {
  const char* tables =
      "sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%' AND LOWER(name)";
  if (transaction.dialect() == SqlDialect::kMysql) {
    tables = "information_schema.tables WHERE table_schema = DATABASE() AND LOWER(table_name)";
  } else if (transaction.dialect() == SqlDialect::kPostgres) {
    tables = "pg_tables WHERE schemaname !~ '^(pg_|information_schema$)' AND LOWER(tablename)";
  }
  const std::string sql =
      absl::StrCat("SELECT 1 FROM ", tables, " NOT IN ('systems', '",
                   absl::AsciiStrToLower(absl::StrJoin(kSchemaTables, "', '")), "') LIMIT 1");
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(sql));
  return !result.rows.empty();
}

absl::StatusOr<bool> HasForeignTables(Database& database) {
  if (database.dialect() == SqlDialect::kSqlite) return false;
  return TransactForValue(database, SqlMode::kRead, [](SqlTransaction& transaction) {
    return HasForeignTables(transaction);
  });
}

absl::StatusOr<bool> IsSystemsEmpty(SqlTransaction& transaction) {
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run("SELECT 1 FROM Systems LIMIT 1"));
  return result.rows.empty();
}

absl::Status CheckDataLoaded(Database& database) {
  return database.Transact(SqlMode::kRead, [](SqlTransaction& transaction) {
    const absl::StatusOr<bool> is_empty = IsSystemsEmpty(transaction);
    const bool is_missing = ErrorCode(is_empty.status()) == codes::kDbTableMissing;
    if (!is_missing && !is_empty.value_or(false)) return is_empty.status();
    return CodedError(
        absl::StatusCode::kNotFound, is_missing ? codes::kDbTableMissing : codes::kKeyMissing,
        absl::StrCat(
            transaction.where(), ": the Systems table is ", is_missing ? "missing" : "empty",
            ". Another program uses this database, so sotto waits for its data to be loaded. If no "
            "load will follow, run `sotto keys verify --repair` on a running node"));
  });
}

}  // namespace sotto
