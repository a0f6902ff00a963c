#include "store/table_creation.h"

#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using internal::DbError;

SqlStatement ResolutionQuery(const TableDefinition& table) {
  const std::string name = absl::StrCat("'", absl::AsciiStrToLower(table.name), "'");
  return {absl::StrCat("SELECT to_regclass(", name, ") IS NOT NULL, ",
                       HidingReasonSql("current_schema()", name)),
          {}};
}

absl::StatusOr<std::vector<TableDefinition>> SelectTablesToCreate(
    SqlTransaction& transaction, const std::vector<TableDefinition>& tables) {
  if (transaction.dialect() != SqlDialect::kPostgres) return tables;
  std::vector<SqlStatement> queries;
  for (const TableDefinition& table : tables) queries.push_back(ResolutionQuery(table));
  transaction.Prefetch(queries);
  std::vector<TableDefinition> missing;
  for (const TableDefinition& table : tables) {
    SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(ResolutionQuery(table)));
    const int64_t* resolves = result.Number(0, 0);
    if (resolves != nullptr && *resolves == 1) continue;
    if (const std::string* reason = result.Text(0, 1)) {
      return DbError(absl::StatusCode::kPermissionDenied, codes::kSchemaNotAllowed,
                     transaction.where(), *reason);
    }
    missing.push_back(table);
  }
  return missing;
}

absl::Status CheckCreatePrivilege(SqlTransaction& transaction) {
  if (transaction.dialect() == SqlDialect::kSqlite) return absl::OkStatus();
  if (transaction.dialect() == SqlDialect::kMysql) {
    // PREPARE checks the privileges, including those of roles, and does not run the statement.
    SOTTO_RETURN_IF_ERROR(
        transaction.Run("PREPARE sotto_test FROM 'CREATE TABLE SottoSchema (Version BIGINT)'")
            .status());
    return transaction.Run("DEALLOCATE PREPARE sotto_test").status();
  }
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult allowed,
      transaction.Run("SELECT 1 WHERE has_schema_privilege(current_schema(), 'CREATE')"));
  if (!allowed.rows.empty()) return absl::OkStatus();
  return DbError(absl::StatusCode::kPermissionDenied, codes::kDbPermission, transaction.where(),
                 "the role may not create tables in the first schema of its search path");
}

}  // namespace

std::string RoleThatPrefersSql(std::string_view first, std::string_view second) {
  return absl::StrCat(
      "(SELECT COALESCE(r.rolname, 'PUBLIC') FROM pg_db_role_setting s LEFT JOIN pg_roles r ON "
      "r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase, unnest(s.setconfig) "
      "item, regexp_split_to_array(replace(substr(item, 13), '\"$user\"', "
      "quote_ident(COALESCE(r.rolname, ''))), ', *') list WHERE item LIKE 'search_path=%' AND "
      "(s.setdatabase = 0 OR d.datname = current_database()) AND array_position(list, quote_ident(",
      std::string(first), ") COLLATE \"C\") < array_position(list, quote_ident(",
      std::string(second), ") COLLATE \"C\") LIMIT 1)");
}

std::string HidingReasonSql(std::string_view schema, std::string_view table) {
  return absl::StrCat(
      "(SELECT format('sotto does not create %1$I.%2$I, because that would hide %3$I.%2$I from the "
      "role %4$s. Put the schema %3$I first in the search path of sotto''s role', ",
      std::string(schema), ", c.relname, n.nspname, other.rolname) FROM ", kPostgresTables,
      ", LATERAL ", RoleThatPrefersSql(schema, "n.nspname"),
      " other(rolname) WHERE c.relname = ", std::string(table), " LIMIT 1)");
}

absl::Status CreateUnresolvedTables(SqlTransaction& transaction,
                                    const std::vector<TableDefinition>& tables) {
  SOTTO_ASSIGN_OR_RETURN(const auto missing, SelectTablesToCreate(transaction, tables));
  for (const TableDefinition& table : missing) {
    const absl::Status status = transaction.Run(table.create_sql).status();
    if (ErrorCode(status) == codes::kDbDuplicate) {
      return DbError(absl::StatusCode::kAborted, codes::kDbConflict, transaction.where(),
                     absl::StrCat("another process is creating the table ", table.name));
    }
    SOTTO_RETURN_IF_ERROR(status);
  }
  return absl::OkStatus();
}

absl::Status CheckMayCreateTables(Database& database) {
  return database.Transact(SqlMode::kLocked, &CheckCreatePrivilege);
}

}  // namespace sotto
