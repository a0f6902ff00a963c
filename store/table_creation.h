// Creates tables without hiding an application's tables.
//
// PostgreSQL's CREATE TABLE IF NOT EXISTS examines only the first schema of the search path. The
// new table then hides one in a later schema. MySQL and SQLite create a table where they look it
// up. Threads: as the transaction. Errors: those of sql.h.
#ifndef SOTTO_STORE_TABLE_CREATION_H_
#define SOTTO_STORE_TABLE_CREATION_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "store/sql/database.h"

namespace sotto {

struct TableDefinition {
  std::string name;
  std::string create_sql;  // CREATE TABLE IF NOT EXISTS, without a schema
};

// Creates each table whose name does not resolve to a table or a view.
// SCHEMA_NOT_ALLOWED if a new table would hide one from another role. Also the error of
// CheckNoTwinTables.
absl::Status CreateUnresolvedTables(SqlTransaction& transaction,
                                    const std::vector<TableDefinition>& tables);

// DB_PERMISSION or DB_READ_ONLY if this role cannot create tables. It changes nothing.
absl::Status CheckMayCreateTables(Database& database);

// PostgreSQL expressions. Their arguments are expressions too.
//
// The schemas in a search path, including those that do not exist or that the caller may not use.
std::string SchemasOfPathSql(std::string_view role, std::string_view path);
// A role whose configured search path has the schema `first` before `second`, or NULL.
// The query must call the row of pg_class for the table in `second` by the name `c`.
std::string RoleThatPrefersSql(std::string_view first, std::string_view second);
// Why a new table in `schema` would harm another role, or NULL. `table` is in lower case.
std::string HidingReasonSql(std::string_view schema, std::string_view table);

// A FROM clause with all PostgreSQL tables and views as c, and their schemas as n.
inline constexpr char kPostgresTables[] =
    "pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace AND c.relpersistence <> 't' AND "
    "c.relkind IN ('r', 'p', 'f', 'v', 'm')";

}  // namespace sotto

#endif  // SOTTO_STORE_TABLE_CREATION_H_
