#include "store/ignored_tables.h"

#include <algorithm>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "gossip/base/status_macros.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"
#include "store/table_creation.h"
#include "store/tables/owner_rows.h"
#include "store/twin_tables.h"

namespace sotto {
namespace {

// All names are quoted for SQL.
struct IgnoredTable {
  enum class Cause { kCase, kOtherDatabase, kNotInPath, kNoUsage, kLaterInPath };

  std::string name;
  Cause cause = Cause::kCase;
  // The other members are only for PostgreSQL.
  std::string schema, role;
  std::string used;            // the table that the role uses instead
  std::string set_path_sql;    // puts `schema` first in the role's search path
  bool is_hidden = false;      // by a table that sotto may have created
  bool precedes_used = false;  // in the configured search path
};

std::string TextAt(const SqlResult& result, size_t row, size_t column) {
  const std::string* text = result.Text(row, column);
  return text == nullptr ? "" : *text;
}

bool IsTrueAt(const SqlResult& result, size_t row, size_t column) {
  const int64_t* number = result.Number(row, column);
  return number != nullptr && *number == 1;
}

std::string HasOwnTablesSql(const char* schema) {
  return absl::StrCat("EXISTS (SELECT 1 FROM pg_class WHERE relname = 'clusterkeys' AND ",
                      "relnamespace = ", schema, ".oid)");
}

// Unlike current_schemas, the setting includes the schemas that the role may not use.
constexpr char kConfiguredPath[] =
    "replace(current_setting('search_path'), '\"$user\"', quote_ident(current_user))";

std::string ConfiguredPlaceSql(const char* schema) {
  return absl::StrCat("array_position(regexp_split_to_array(", kConfiguredPath,
                      ", ' *, *'), quote_ident(", schema, ".nspname))");
}

// If the name resolves to a view, an operator has chosen the table behind it.
absl::StatusOr<std::vector<IgnoredTable>> ListOnPostgres(SqlTransaction& transaction,
                                                         std::string_view table) {
  // Here the ignored table is sotto's. The application's table must not be renamed.
  const std::string is_leftover =
      absl::StrCat(HasOwnTablesSql("n"), " AND (pg_relation_size(c.oid) = 0 OR NOT ",
                   HasOwnTablesSql("un"), ")");
  const std::string sql = absl::StrCat(
      "SELECT format('%I.%I', n.nspname, c.relname), c.relname <> lower(c.relname), place IS NULL, "
      "quote_ident(n.nspname), quote_ident(current_user), quote_ident(un.nspname) || '.' || "
      "u.relname, format('ALTER ROLE %I IN DATABASE %I SET search_path = %I, %s;', session_user, "
      "current_database(), n.nspname, ",
      kConfiguredPath, "), (place IS NOT NULL OR ", RoleThatPrefersSql("un.nspname", "n.nspname"),
      " IS NOT NULL) AND c.relname = u.relname ", "AND NOT (", is_leftover, "), ",
      ConfiguredPlaceSql("n"),
      " IS NOT NULL AND NOT has_schema_privilege(n.oid, 'USAGE'), u.oid IS NULL OR ",
      ConfiguredPlaceSql("n"), " < ", ConfiguredPlaceSql("un"), " FROM ", kPostgresTables,
      " LEFT JOIN pg_class u ON u.oid = to_regclass(?) LEFT JOIN pg_namespace un ON un.oid = "
      "u.relnamespace, array_position(current_schemas(false), n.nspname) place WHERE "
      "lower(c.relname) = ? AND (u.oid IS NULL OR u.oid <> c.oid AND u.relkind <> 'v') ORDER BY "
      "place, n.nspname, c.relname LIMIT 20");
  SOTTO_ASSIGN_OR_RETURN(const SqlResult result, transaction.Run(sql, {table, table}));
  std::vector<IgnoredTable> tables;
  for (size_t row = 0; row < result.rows.size(); ++row) {
    tables.push_back({.name = TextAt(result, row, 0),
                      .cause = IsTrueAt(result, row, 1)   ? IgnoredTable::Cause::kCase
                               : IsTrueAt(result, row, 8) ? IgnoredTable::Cause::kNoUsage
                               : IsTrueAt(result, row, 2) ? IgnoredTable::Cause::kNotInPath
                                                          : IgnoredTable::Cause::kLaterInPath,
                      .schema = TextAt(result, row, 3),
                      .role = TextAt(result, row, 4),
                      .used = TextAt(result, row, 5),
                      .set_path_sql = TextAt(result, row, 6),
                      .is_hidden = IsTrueAt(result, row, 7),
                      .precedes_used = IsTrueAt(result, row, 9)});
  }
  return tables;
}

absl::StatusOr<std::vector<IgnoredTable>> ListOtherSystems(SqlTransaction& transaction) {
  if (transaction.dialect() == SqlDialect::kPostgres) return ListOnPostgres(transaction, "systems");
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run("SELECT table_schema, table_name, table_schema = DATABASE(), "
                      "@@lower_case_table_names <> 0, table_type = 'VIEW' FROM "
                      "information_schema.tables WHERE LOWER(table_name) = 'systems' ORDER BY 3 "
                      "DESC, 1, 2 LIMIT 20"));
  std::vector<IgnoredTable> tables;
  for (size_t row = 0; row < result.rows.size(); ++row) {
    const std::string name = TextAt(result, row, 1);
    const bool is_here = IsTrueAt(result, row, 2);
    if (is_here && (name == "Systems" || IsTrueAt(result, row, 3))) {
      if (IsTrueAt(result, row, 4)) return std::vector<IgnoredTable>();
      continue;
    }
    IgnoredTable& table = tables.emplace_back();
    table.name = absl::StrCat(TextAt(result, row, 0), ".", name);
    table.cause = is_here ? IgnoredTable::Cause::kCase : IgnoredTable::Cause::kOtherDatabase;
  }
  return tables;
}

std::string WhyIgnored(const IgnoredTable& table) {
  switch (table.cause) {
    case IgnoredTable::Cause::kCase:
      return "its name differs in letter case";
    case IgnoredTable::Cause::kOtherDatabase:
      return "store.url names another database";
    case IgnoredTable::Cause::kNotInPath:
      return absl::StrCat("the role ", table.role, " does not search that schema");
    case IgnoredTable::Cause::kNoUsage:
      return absl::StrCat("the role ", table.role, " lacks the USAGE privilege on that schema");
    case IgnoredTable::Cause::kLaterInPath:
      break;
  }
  return absl::StrCat("the role ", table.role, " finds ", table.used, " first");
}

std::string GrantUsageSql(const IgnoredTable& table) {
  return absl::StrCat("GRANT USAGE ON SCHEMA ", table.schema, " TO ", table.role, ";");
}

std::string HowToUse(const IgnoredTable& table) {
  if (table.cause == IgnoredTable::Cause::kCase) {
    return "replace sotto's Systems table, if it exists, with a view of that table's columns Name "
           "and Value";
  }
  if (table.cause == IgnoredTable::Cause::kOtherDatabase) return "name that database in store.url";
  std::string sql = table.set_path_sql;
  if (table.cause == IgnoredTable::Cause::kNoUsage)
    sql = table.precedes_used ? GrantUsageSql(table) : absl::StrCat(sql, " ", GrantUsageSql(table));
  const std::string steps =
      absl::StrCat("stop all nodes first. Have the database administrator run `", sql,
                   "` and then the SQL from `sotto store schema`. Then start the nodes");
  if (table.used.empty()) {
    return steps + ". If a node has already run, delete the key from sotto's former Systems table";
  }
  return absl::StrCat(steps, ". If no other program or cluster uses ", table.used,
                      ", remove the former key with `DELETE FROM ", table.used,
                      " WHERE Name LIKE '", std::string(kClusterKeyRow), "%';`");
}

std::string CopyKeyToOwnRowSql(const std::string& from, const std::string& to,
                               std::string_view own_row) {
  const std::string row = absl::StrCat("'", std::string(own_row), "'");
  return absl::StrCat("INSERT INTO ", to, " (Name, Value) SELECT ", row, ", Value FROM ", from,
                      " WHERE Name IN (", row, ", '", std::string(kClusterKeyRow),
                      "') ORDER BY Name DESC LIMIT 1;");
}

std::string UseTwinSql(const TwinTable& twin, SqlDialect dialect, std::string_view own_row) {
  const std::string renamed = twin.used + "_replaced";
  const std::string bare = renamed.substr(renamed.rfind('.') + 1);
  const std::string sql =
      absl::StrCat("ALTER TABLE ", twin.used, " RENAME TO ",
                   dialect == SqlDialect::kMysql ? renamed : bare, "; ", twin.view_sql, ";");
  if (own_row.empty() || !absl::EndsWithIgnoreCase(twin.view, ".systems")) return sql;
  return absl::StrCat(sql, " ", CopyKeyToOwnRowSql(renamed, twin.view, own_row));
}

// The table is renamed, because an application with the same login may have written to it.
std::string UnhideSql(const IgnoredTable& table, const std::string& name,
                      std::string_view own_row) {
  std::string sql;
  if (table.cause == IgnoredTable::Cause::kNotInPath) sql = table.set_path_sql + " ";
  if (table.cause != IgnoredTable::Cause::kLaterInPath) sql += GrantUsageSql(table) + " ";
  const bool is_systems = name == "systems";
  absl::StrAppend(&sql, "GRANT SELECT, INSERT, UPDATE", is_systems ? "" : ", DELETE", " ON ",
                  table.name, " TO ", table.role, "; ");
  if (is_systems && !own_row.empty()) {
    absl::StrAppend(&sql, CopyKeyToOwnRowSql(table.used, table.name, own_row), " ");
  }
  return absl::StrCat(sql, "ALTER TABLE ", table.used, " RENAME TO ", name, "_replaced;");
}

absl::StatusOr<std::optional<TableAdvice>> ReadHiddenTables(SqlTransaction& transaction,
                                                            std::string_view own_row) {
  std::vector<std::string> problems, names, repairs;
  bool changes_path = false;
  for (const char* name : {"systems", "clusterdiscovery"}) {
    if (transaction.dialect() != SqlDialect::kPostgres) break;
    SOTTO_ASSIGN_OR_RETURN(const auto tables, ListOnPostgres(transaction, name));
    const auto hidden = std::ranges::find_if(tables, &IgnoredTable::is_hidden);
    if (hidden == tables.end()) continue;
    problems.push_back(absl::StrCat(hidden->used, ", which hides ", hidden->name));
    names.push_back(hidden->name);
    repairs.push_back(UnhideSql(*hidden, name, own_row));
    changes_path |= hidden->cause == IgnoredTable::Cause::kNotInPath;
  }
  // The repair above changes which tables sotto uses, so twins wait until it is done.
  std::vector<TwinTable> twins;
  if (problems.empty()) {
    SOTTO_ASSIGN_OR_RETURN(twins, FindTwinTables(transaction));
  }
  for (const TwinTable& twin : twins) {
    if (twin.used.empty()) continue;
    problems.push_back(absl::StrCat(twin.used, " instead of ", twin.name));
    names.push_back(twin.name);
    repairs.push_back(UseTwinSql(twin, transaction.dialect(), own_row));
  }
  if (problems.empty()) return std::nullopt;
  return TableAdvice{
      absl::StrCat("sotto uses ", absl::StrJoin(problems, ", and "),
                   twins.empty() ? ". A key in a hidden table has no effect, and an application "
                                   "with the same search path does not see its rows"
                                 : ". The names differ only in letter case, and the application's "
                                   "rows have no effect"),
      absl::StrCat(
          twins.empty() ? "If the application should use " : "If sotto should use ",
          absl::StrJoin(names, " and "), changes_path ? ", stop all nodes first," : ",",
          " have the database administrator run `", absl::StrJoin(repairs, " "), "`",
          changes_path ? ", and start the nodes" : "",
          ". Drop each renamed table once you have copied the application's rows from it")};
}

// Only a table next to the cluster's ClusterKeys counts. It must have no row of another program or
// cluster, because the advice deletes rows.
absl::StatusOr<std::optional<TableAdvice>> ReadAbandonedKey(SqlTransaction& transaction,
                                                            std::string_view cluster) {
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult former,
      transaction.Run(absl::StrCat(
          "SELECT format('%I.%I', n.nspname, c.relname) FROM ", kPostgresTables,
          " JOIN pg_class k ON k.oid = to_regclass('clusterkeys') JOIN pg_class u ON u.oid = "
          "to_regclass('systems') WHERE c.relname = 'systems' AND n.oid = k.relnamespace AND "
          "c.oid <> u.oid AND u.relkind <> 'v' AND has_table_privilege(c.oid, 'SELECT')")));
  const std::string table = TextAt(former, 0, 0);
  if (table.empty()) return std::nullopt;
  SOTTO_ASSIGN_OR_RETURN(const SqlResult rows, transaction.Run(absl::StrCat(
                                                   "SELECT Name, Value FROM ", table, " LIMIT 3")));
  std::vector<std::string> names;
  for (size_t row = 0; row < rows.rows.size(); ++row) {
    const std::string name = TextAt(rows, row, 0);
    if (name != kClusterKeyRow && name != ClusterKeyRowOf(cluster)) return std::nullopt;
    std::string value = TextAt(rows, row, 1);
    const absl::Cleanup wipe = [&value] { WipeText(&value); };
    SOTTO_ASSIGN_OR_RETURN(const auto holders, FindKeyHolders(transaction, value));
    if (holders.size() == 1 && *holders.begin() == cluster) names.push_back(name);
  }
  if (names.empty()) return std::nullopt;
  return TableAdvice{
      absl::StrCat("the table ", table,
                   " still holds a key that this cluster has used. sotto no longer uses that "
                   "table, so no rotation destroys the key"),
      absl::StrCat("If no other program reads that table, have the database administrator run "
                   "`DELETE FROM ",
                   table, " WHERE Name IN ('", absl::StrJoin(names, "', '"), "');`")};
}

}  // namespace

std::optional<TableAdvice> FindOtherSystemsTables(Database& database) {
  // SQLite has one schema, and ignores letter case.
  if (database.dialect() == SqlDialect::kSqlite) return std::nullopt;
  const auto tables = TransactForValue(database, SqlMode::kRead, &ListOtherSystems);
  if (!tables.ok() || tables->empty()) return std::nullopt;
  std::vector<std::string> parts;
  for (const IgnoredTable& table : *tables) {
    parts.push_back(absl::StrCat(table.name, ", because ", WhyIgnored(table)));
  }
  return TableAdvice{
      absl::StrCat("sotto does not use the table ", absl::StrJoin(parts, "; nor ")),
      absl::StrCat("To use the key in ", tables->front().name, ", ", HowToUse(tables->front()))};
}

absl::StatusOr<std::optional<TableAdvice>> FindHiddenTables(Database& database,
                                                            std::string_view own_row) {
  if (database.dialect() == SqlDialect::kSqlite) return std::nullopt;
  return TransactForValue(database, SqlMode::kRead, [own_row](SqlTransaction& transaction) {
    return ReadHiddenTables(transaction, own_row);
  });
}

std::optional<TableAdvice> FindAbandonedKey(Database& database, std::string_view cluster) {
  if (database.dialect() != SqlDialect::kPostgres) return std::nullopt;
  const auto read = [cluster](SqlTransaction& sql) { return ReadAbandonedKey(sql, cluster); };
  return TransactForValue(database, SqlMode::kRead, read).value_or(std::nullopt);
}

}  // namespace sotto
