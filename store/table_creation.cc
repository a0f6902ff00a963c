#include "store/table_creation.h"

#include <cstdint>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/schema.h"
#include "store/sql/sql_internal.h"
#include "store/twin_tables.h"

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

// The configured search paths, as rows (rolname, path). A NULL role stands for all roles. The
// session's own path includes the server's configuration file, and schemas that it may not use.
constexpr char kSearchPaths[] =
    "SELECT r.rolname, substr(item, 13) FROM pg_db_role_setting s LEFT JOIN pg_roles r ON r.oid = "
    "s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase, unnest(s.setconfig) item WHERE "
    "item LIKE 'search_path=%' AND (s.setdatabase = 0 OR d.datname = current_database()) UNION ALL "
    "SELECT NULL, reset_val COLLATE \"C\" FROM pg_settings WHERE name = 'search_path'";

// The schemas of such a row p, in order. The configuration file may have any case and spacing.
constexpr char kSchemasOfPath[] =
    "SELECT array_agg(CASE WHEN word[1] IN ('$user', '\"$user\"') THEN p.rolname WHEN word[1] LIKE "
    "'\"%' THEN replace(substr(word[1], 2, length(word[1]) - 2), '\"\"', '\"')::name ELSE "
    "lower(word[1])::name END ORDER BY nth) FROM regexp_matches(p.path, "
    "'((\"[^\"]*\")+|[^,[:space:]]+)', 'g') WITH ORDINALITY words(word, nth)";

// An application would have tables of its own next to sotto's.
std::string HasOnlyAClusterSql(std::string_view schema) {
  std::vector<std::string> names;
  for (const TableDefinition& table : AllTables(SqlDialect::kPostgres)) {
    names.push_back(absl::StrCat("'", absl::AsciiStrToLower(table.name), "'"));
  }
  return absl::StrCat("(SELECT bool_or(c.relname = 'clusterkeys') AND bool_and(c.relname IN (",
                      absl::StrJoin(names, ", "), ")) FROM ", kPostgresTables,
                      " WHERE n.nspname = ", std::string(schema), ")");
}

}  // namespace

std::string SchemasOfPathSql(std::string_view role, std::string_view path) {
  return absl::StrCat("(SELECT list FROM (SELECT ", std::string(role), ", ", std::string(path),
                      ") p(rolname, path), LATERAL (", kSchemasOfPath, ") parsed(list))");
}

// The caller selects from kPostgresTables, and c is the table in `second`. A role counts only if it
// would find that table but for the one in `first`. Another sotto cluster's table does not count.
std::string RoleThatPrefersSql(std::string_view first, std::string_view second) {
  const std::string finds_earlier_table = absl::StrCat(
      "EXISTS (SELECT 1 FROM ", kPostgresTables,
      " WHERE c.relname = pair.relname AND n.nspname <> pair.hiding AND array_position(list, "
      "n.nspname) < array_position(list, pair.hidden) AND (p.rolname IS NULL OR "
      "has_schema_privilege(p.rolname, n.oid, 'USAGE')))");
  return absl::StrCat(
      "(SELECT COALESCE(p.rolname, 'PUBLIC') FROM (SELECT ", std::string(first), "::name, ",
      std::string(second), "::name, c.relname) pair(hiding, hidden, relname), (", kSearchPaths,
      ") p(rolname, path), LATERAL (", kSchemasOfPath,
      ") parsed(list) WHERE array_position(list, pair.hiding) < array_position(list, pair.hidden) "
      "AND NOT ",
      finds_earlier_table, " AND NOT ", HasOnlyAClusterSql("pair.hidden"),
      " ORDER BY p.rolname LIMIT 1)");
}

// Applications share only these two tables with sotto.
std::string HidingReasonSql(std::string_view schema, std::string_view table) {
  return absl::StrCat(
      "(SELECT format('sotto does not create %1$I.%2$I, because that would hide %3$I.%2$I from "
      "%4$s. Put the schema %3$I first in the search path of sotto''s role, or change the search "
      "path of %4$s', ",
      std::string(schema),
      ", c.relname, n.nspname, CASE other.rolname WHEN 'PUBLIC' THEN 'the roles with default "
      "settings' ELSE 'the role ' || other.rolname END) FROM ",
      kPostgresTables, ", LATERAL ", RoleThatPrefersSql(schema, "n.nspname"),
      " other(rolname) WHERE c.relname = ", std::string(table),
      " AND c.relname IN ('systems', 'clusterdiscovery') LIMIT 1)");
}

absl::Status CreateUnresolvedTables(SqlTransaction& transaction,
                                    const std::vector<TableDefinition>& tables) {
  SOTTO_ASSIGN_OR_RETURN(const auto missing, SelectTablesToCreate(transaction, tables));
  if (const absl::Status twins =
          missing.empty() ? absl::OkStatus() : CheckNoTwinTables(transaction);
      !twins.ok()) {
    // A role that may create no table can run with Systems alone.
    if (ErrorCode(twins) == codes::kSchemaNotAllowed) {
      SOTTO_RETURN_IF_ERROR(CheckCreatePrivilege(transaction));
    }
    return twins;
  }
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
