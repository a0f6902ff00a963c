#include "store/schema_script.h"

#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "store/schema.h"
#include "store/table_creation.h"

namespace sotto {
namespace {

// A role controls its search path and its schemas. The block therefore calls only pg_catalog's
// functions and operators while that path is set.
constexpr char kPostgresBlock[] = R"sql(
DECLARE
  node_role name := {role};
  own_path text := pg_catalog.current_setting('search_path');
  role_path text;
  schemas name[];
  wanted record;
  home name;
  reason text;
BEGIN
  -- Find the schemas that the role searches.
  SET LOCAL search_path = pg_catalog;
  SELECT substr(item, 13) INTO role_path
    FROM pg_db_role_setting s, unnest(s.setconfig) item
    WHERE item LIKE 'search_path=%' AND s.setrole IN (0, quote_ident(node_role)::regrole::oid)
      AND s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY s.setrole DESC, s.setdatabase DESC LIMIT 1;
  IF role_path IS NULL THEN
    -- Use the server's default, but not the administrator's own setting.
    SET LOCAL search_path TO DEFAULT;
    SELECT CASE WHEN source OPERATOR(pg_catalog.~) 'user|client' THEN boot_val ELSE reset_val END
      INTO role_path FROM pg_catalog.pg_settings WHERE name OPERATOR(pg_catalog.=) 'search_path';
    SET LOCAL search_path = pg_catalog;
  END IF;
  role_path := replace(replace(role_path, '"$user"', '$user'), '$user', quote_ident(node_role));
  PERFORM set_config('search_path', role_path, true);
  schemas := pg_catalog.current_schemas(false);
  SET LOCAL search_path = pg_catalog;
  IF cardinality(schemas) = 0 THEN
    RAISE 'No schema in the search path of % exists: %', node_role, role_path;
  END IF;

  -- Create the tables that none of these schemas has, and grant the privileges.
  FOR wanted IN SELECT * FROM (VALUES
    {tables}
  ) list(relname, privileges, definition) LOOP
    SELECT n.nspname INTO home FROM {relations}
      WHERE c.relname = wanted.relname AND n.nspname = ANY (schemas)
      ORDER BY array_position(schemas, n.nspname) LIMIT 1;
    IF home IS NULL THEN
      home := schemas[1];
      reason := {reason};
      IF reason IS NOT NULL THEN
        RAISE '%', reason;
      END IF;
      SELECT string_agg(format('%I.%I', n.nspname, c.relname), ', ') INTO reason FROM {relations}
        WHERE lower(c.relname) = wanted.relname;
      IF wanted.relname = 'systems' AND reason IS NOT NULL THEN
        RAISE WARNING 'sotto gets a new table %.systems, and will not use %. '
          'The search path of % is %.', home, reason, node_role, role_path;
      END IF;
      EXECUTE replace(wanted.definition, ' EXISTS ', format(' EXISTS %I.', home));
    END IF;
    IF NOT has_schema_privilege(node_role, home::text, 'USAGE') THEN
      EXECUTE format('GRANT USAGE ON SCHEMA %I TO %I', home, node_role);
    END IF;
    EXECUTE format('GRANT %s ON %I.%I TO %I', wanted.privileges, home, wanted.relname, node_role);
    IF wanted.relname = 'sottoschema' THEN
      EXECUTE replace({versions}, ' INTO ', format(' INTO %I.', home));
    END IF;
  END LOOP;
  PERFORM set_config('search_path', own_path, true);
END
)sql";

std::string QuoteWith(char quote, const std::string& text) {
  std::string out(1, quote);
  for (const char c : text) out.append(c == quote ? 2 : 1, c);
  return out + quote;
}

const char* PrivilegesOn(const TableDefinition& table) {
  return table.name == "Systems" ? "SELECT, INSERT, UPDATE" : "SELECT, INSERT, UPDATE, DELETE";
}

std::string PostgresScript(const std::string& role) {
  std::vector<std::string> rows;
  for (const TableDefinition& table : AllTables(SqlDialect::kPostgres)) {
    rows.push_back(absl::StrCat("('", absl::AsciiStrToLower(table.name), "', '",
                                PrivilegesOn(table), "', ", QuoteWith('\'', table.create_sql),
                                ")"));
  }
  const std::string block = absl::StrReplaceAll(
      kPostgresBlock, {{"{role}", QuoteWith('\'', role)},
                       {"{tables}", absl::StrJoin(rows, ",\n    ")},
                       {"{relations}", kPostgresTables},
                       {"{reason}", HidingReasonSql("home", "wanted.relname")},
                       {"{versions}", QuoteWith('\'', RecordVersionsSql(SqlDialect::kPostgres))}});
  std::string tag = "$sotto$";
  while (block.find(tag) != std::string::npos) tag.insert(1, "_");
  return absl::StrCat("DO ", tag, block, tag, ";\n");
}

}  // namespace

std::string SchemaScript(const StoreUrl& url) {
  if (url.dialect == SqlDialect::kPostgres) return PostgresScript(url.user);
  const bool is_mysql = url.dialect == SqlDialect::kMysql;
  std::string out = is_mysql ? absl::StrCat("USE ", QuoteWith('`', url.database), ";\n") : "";
  const std::vector<TableDefinition> tables = AllTables(url.dialect);
  for (const TableDefinition& table : tables) absl::StrAppend(&out, table.create_sql, ";\n");
  absl::StrAppend(&out, RecordVersionsSql(url.dialect), "\n");
  if (!is_mysql) return out;
  for (const TableDefinition& table : tables) {
    absl::StrAppend(&out, "GRANT ", PrivilegesOn(table), " ON ", table.name, " TO ",
                    QuoteWith('\'', url.user), "@'%';\n");
  }
  return out;
}

}  // namespace sotto
