#include "store/twin_tables.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "store/table_creation.h"

namespace sotto {
namespace {

struct SharedTable {
  const char* name;
  const char* columns;
  int column_count;
  const char* privileges;
};

constexpr SharedTable kSharedTables[] = {
    {"Systems", "'name', 'value'", 2, "SELECT, INSERT, UPDATE"},
    {"ClusterDiscovery",
     "'id', 'type', 'clustername', 'hostname', 'gossipport', 'port', 'createat', 'lastpingat'", 8,
     "SELECT, INSERT, UPDATE, DELETE"}};

constexpr char kPostgresTwinQuery[] = R"sql((
      SELECT format('%I.%I', n.nspname, c.relname) AS twin, own.path AS used,
        format('%I.{lower}', n.nspname) AS alias,
        format('CREATE VIEW %1$I.{lower} AS SELECT %2$s FROM %1$I.%3$I; '
          || 'GRANT {privileges} ON %1$I.{lower} TO %4$I',
          n.nspname, shared.list, c.relname, {role}) AS view_sql
      FROM {relations}
      CROSS JOIN LATERAL (
        SELECT string_agg(format('%I AS %s', attname, lower(attname)), ', ' ORDER BY attnum),
          count(*)
        FROM pg_attribute WHERE attrelid = c.oid AND lower(attname) IN ({columns})
      ) shared(list, total)
      LEFT JOIN (
        SELECT format('%I.%I', n.nspname, c.relname), c.relkind FROM {relations}
        WHERE c.relname = '{lower}' AND n.nspname = ANY ({schemas})
        ORDER BY array_position({schemas}, n.nspname) LIMIT 1
      ) own(path, kind) ON true
      WHERE lower(c.relname) = '{lower}' AND c.relname <> '{lower}' AND shared.total = {count}
        AND n.nspname = ANY ({schemas}) AND (own.path IS NULL OR 'v' NOT IN (own.kind, c.relkind))
      ORDER BY array_position({schemas}, n.nspname), c.relname LIMIT 1))sql";

// MySQL ignores the case of column names, so the view needs no aliases.
constexpr char kMysqlTwinQuery[] = R"sql((
  SELECT CONCAT({database}, MIN(table_name)) AS twin,
    (SELECT CONCAT({database}, '{name}') FROM information_schema.tables
      WHERE {candidates} AND CAST(table_name AS BINARY) = '{name}' LIMIT 1) AS used,
    CONCAT({database}, '{name}') AS alias,
    CONCAT('CREATE VIEW ', {database}, '{name} AS SELECT * FROM ', {database}, MIN(table_name))
      AS view_sql
  FROM information_schema.columns
  WHERE @@lower_case_table_names = 0 AND {candidates} AND CAST(table_name AS BINARY) <> '{name}'
    AND LOWER(column_name) IN ({columns})
    AND (SELECT COUNT(*) = 1 OR SUM(table_type = 'VIEW') = 0 FROM information_schema.tables
      WHERE {candidates})
  GROUP BY CAST(table_name AS BINARY) HAVING COUNT(*) = {count} LIMIT 1))sql";

std::string ForSharedTables(const std::string& query) {
  std::vector<std::string> parts;
  for (const SharedTable& table : kSharedTables) {
    parts.push_back(absl::StrReplaceAll(query, {{"{name}", table.name},
                                                {"{lower}", absl::AsciiStrToLower(table.name)},
                                                {"{columns}", table.columns},
                                                {"{count}", absl::StrCat(table.column_count)},
                                                {"{privileges}", table.privileges}}));
  }
  return absl::StrCat("SELECT twin, used, alias, view_sql FROM (",
                      absl::StrJoin(parts, " UNION ALL "), ") twins");
}

}  // namespace

std::string PostgresTwinsSql(const std::string& schemas, const std::string& role) {
  return ForSharedTables(absl::StrReplaceAll(
      kPostgresTwinQuery,
      {{"{relations}", kPostgresTables}, {"{schemas}", schemas}, {"{role}", role}}));
}

std::string MysqlTwinsSql() {
  // Messages put SQL between backticks, so a plain name gets none.
  constexpr char kDatabase[] =
      "CONCAT(IF(DATABASE() REGEXP '^[A-Za-z_][A-Za-z0-9_]*$', DATABASE(), "
      "CONCAT('`', REPLACE(DATABASE(), '`', '``'), '`')), '.')";
  return ForSharedTables(absl::StrReplaceAll(
      kMysqlTwinQuery,
      {{"{database}", kDatabase},
       {"{candidates}", "table_schema = DATABASE() AND LOWER(table_name) = '{lower}'"}}));
}

absl::StatusOr<std::vector<TwinTable>> FindTwinTables(SqlTransaction& transaction) {
  std::vector<TwinTable> twins;
  if (transaction.dialect() == SqlDialect::kSqlite) return twins;  // it ignores letter case
  SOTTO_ASSIGN_OR_RETURN(
      const SqlResult result,
      transaction.Run(transaction.dialect() == SqlDialect::kMysql
                          ? MysqlTwinsSql()
                          : PostgresTwinsSql("current_schemas(false)", "current_user")));
  for (size_t row = 0; row < result.rows.size(); ++row) {
    const auto text = [&](size_t column) {
      const std::string* value = result.Text(row, column);
      return value == nullptr ? std::string() : *value;
    };
    twins.push_back({.name = text(0), .used = text(1), .view = text(2), .view_sql = text(3)});
  }
  return twins;
}

absl::Status CheckNoTwinTables(SqlTransaction& transaction) {
  SOTTO_ASSIGN_OR_RETURN(const std::vector<TwinTable> twins, FindTwinTables(transaction));
  std::vector<std::string> names, views;
  for (const TwinTable& twin : twins) {
    if (!twin.used.empty()) continue;
    names.push_back(twin.name);
    views.push_back(twin.view_sql);
  }
  if (names.empty()) return absl::OkStatus();
  return AdvisedError(
      absl::StatusCode::kFailedPrecondition, codes::kSchemaNotAllowed,
      absl::StrCat(transaction.where(), ": sotto creates no second table beside ",
                   absl::StrJoin(names, " and "),
                   ", whose name differs only in letter case. Have the table's owner run `",
                   absl::StrJoin(views, "; "),
                   ";`. Give the table's other NOT NULL columns defaults. For Systems, you can "
                   "instead insert the key row first"));
}

}  // namespace sotto
