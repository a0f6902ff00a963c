#include "store/schema_script.h"

#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "store/schema.h"
#include "store/table_creation.h"
#include "store/twin_tables.h"

namespace sotto {
namespace {

// A role controls its search path and its schemas, so the block never sets that path. It may run
// as an administrator who may not use those schemas. An error undoes all its changes.
constexpr char kPostgresBlock[] = R"sql(
DECLARE
  login_role name := {role};
  url_schema name := {schema};
  own_path text := pg_catalog.current_setting('search_path');
  node_role name;
  role_path text;
  schemas name[];
  wanted record;
  home name;
  relation oid;
  reason text;
  lacking text[] := '{}';
BEGIN
  -- Find the role that the node acts as, and the schemas that it searches.
  SET LOCAL search_path = pg_catalog;
  node_role := coalesce((SELECT r.rolname FROM pg_roles r WHERE r.rolname = {role_setting}
    AND pg_has_role(login_role, r.oid, CASE WHEN current_setting('server_version_num')::int
      < 160000 THEN 'MEMBER' ELSE 'SET' END)), login_role);
  role_path := {path_setting};
  IF role_path IS NULL THEN
    -- Use the server's default, but not the administrator's own setting.
    SET LOCAL search_path TO DEFAULT;
    SELECT CASE WHEN source OPERATOR(pg_catalog.~) 'user|client' THEN boot_val ELSE reset_val END
      INTO role_path FROM pg_catalog.pg_settings WHERE name OPERATOR(pg_catalog.=) 'search_path';
    SET LOCAL search_path = pg_catalog;
  END IF;
  schemas := {schemas};
  schemas := ARRAY(SELECT nspname FROM pg_namespace WHERE nspname = ANY (schemas)
    ORDER BY array_position(schemas, nspname));
  IF cardinality(schemas) = 0 THEN
    RAISE 'No schema in the search path of % exists: %', login_role, role_path;
  END IF;
  IF url_schema <> schemas[1] AND url_schema IS DISTINCT FROM (SELECT n.nspname FROM {relations}
      WHERE c.relname = 'systems' AND n.nspname = ANY (schemas)
      ORDER BY array_position(schemas, n.nspname) LIMIT 1) THEN
    RAISE 'The URL names the schema %, but % uses %. First run: %', url_schema, login_role,
      schemas[1], concat(CASE WHEN NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = url_schema)
        THEN format('CREATE SCHEMA %I AUTHORIZATION %I; ', url_schema, node_role) END,
        format('ALTER ROLE %I IN DATABASE %I SET search_path = %I, %s;', login_role,
          current_database(), url_schema, role_path));
  END IF;
  SELECT string_agg(view_sql, '; ') INTO reason FROM ({twins}) listed WHERE used IS NULL;
  IF reason IS NOT NULL THEN
    RAISE 'sotto creates no second table beside one whose name differs only in letter case. '
      'Its other NOT NULL columns need defaults. Have the table''s owner run: %;', reason;
  END IF;

  -- Create the tables that none of these schemas has, and grant the privileges.
  FOR wanted IN SELECT * FROM (VALUES
    {tables}
  ) list(relname, privileges, definition) LOOP
    SELECT n.nspname INTO home FROM {relations}
      WHERE c.relname = wanted.relname AND n.nspname = ANY (schemas)
      ORDER BY array_position(schemas, n.nspname) LIMIT 1;
    IF home IS NULL THEN
      -- Systems skips only the node's own schemas: an application's table could hide it later.
      SELECT nspname INTO home FROM pg_namespace WHERE nspname = ANY (schemas)
        AND (has_schema_privilege(oid, 'USAGE') AND has_schema_privilege(oid, 'CREATE')
          OR wanted.relname = 'systems' AND pg_get_userbyid(nspowner) <> node_role)
        AND (url_schema IS NULL OR wanted.relname <> 'systems' OR nspname = url_schema)
        ORDER BY array_position(schemas, nspname) LIMIT 1;
      home := coalesce(home, schemas[1]);
      IF NOT (has_schema_privilege(home::text, 'USAGE')
          AND has_schema_privilege(home::text, 'CREATE')) THEN
        RAISE '% may not create tables in the schema %. Have its owner % run this SQL.',
          current_user, home, {schema_owner};
      END IF;
      reason := {reason};
      IF reason IS NOT NULL THEN
        RAISE '%', reason;
      END IF;
      SELECT string_agg(format('%I.%I', n.nspname, c.relname), ', ') INTO reason FROM {relations}
        WHERE lower(c.relname) = wanted.relname;
      IF wanted.relname = 'systems' AND reason IS NOT NULL THEN
        RAISE WARNING 'sotto gets a new table %.systems, and will not use %. '
          'The search path of % is %.', home, reason, login_role, role_path;
      END IF;
      EXECUTE replace(wanted.definition, ' EXISTS ', format(' EXISTS %I.', home));
    END IF;
    SELECT c.oid INTO relation FROM {relations}
      WHERE c.relname = wanted.relname AND n.nspname = home;

    -- A GRANT without the right to it can fail or only warn, so its result decides.
    IF NOT has_schema_privilege(node_role, home::text, 'USAGE') THEN
      reason := format('GRANT USAGE ON SCHEMA %I TO %I', home, node_role);
      BEGIN EXECUTE reason; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
      reason := format('the owner %s run `%s;`', {schema_owner}, reason);
      IF NOT has_schema_privilege(node_role, home::text, 'USAGE') AND reason <> ALL (lacking) THEN
        lacking := lacking || reason;
      END IF;
    END IF;
    reason := format('GRANT %s ON %I.%I TO %I', wanted.privileges, home, wanted.relname, node_role);
    BEGIN EXECUTE reason; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
    IF EXISTS (SELECT FROM unnest(string_to_array(wanted.privileges, ', ')) needed
        WHERE NOT has_table_privilege(node_role, relation, needed)) THEN
      lacking := lacking || format('the owner %s run `%s;`',
        (SELECT relowner::regrole FROM pg_class WHERE oid = relation), reason);
    END IF;
    IF wanted.relname = 'sottoschema' THEN
      -- If the table is another role's, the node records the version itself.
      BEGIN
        EXECUTE replace({versions}, ' INTO ', format(' INTO %I.', home));
      EXCEPTION WHEN insufficient_privilege THEN NULL;
      END;
    END IF;
  END LOOP;
  IF cardinality(lacking) > 0 THEN
    RAISE '% may not grant what % needs, so nothing was changed. Have %. Then run this SQL again.',
      current_user, node_role, array_to_string(lacking, ', and ');
  END IF;
  PERFORM set_config('search_path', own_path, true);
END
)sql";

// Since PostgreSQL 15, the schema "public" belongs to a role that stands for the database's owner.
constexpr char kOwnerOfHomeSql[] = R"sql((
        SELECT CASE nspowner::regrole::text WHEN 'pg_database_owner' THEN datdba ELSE nspowner END
        FROM pg_namespace, pg_database WHERE nspname = home AND datname = current_database()
      )::regrole)sql";

// What a login gets for this setting from ALTER ROLE or ALTER DATABASE, or NULL.
std::string LoginSettingSql(const std::string& name) {
  return absl::StrReplaceAll(R"sql((
    SELECT substr(item, length('{name}=') + 1) FROM pg_db_role_setting s, unnest(s.setconfig) item
    WHERE item LIKE '{name}=%' AND s.setrole IN (0, quote_ident(login_role)::regrole::oid)
      AND s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
    ORDER BY s.setrole DESC, s.setdatabase DESC LIMIT 1))sql",
                             {{"{name}", name}});
}

// Outside a stored program, MySQL has no conditional error. It quotes an invalid sql_mode instead.
std::string MysqlTwinGuard() {
  return absl::StrCat(
      "SET SESSION sql_mode = COALESCE((SELECT CONCAT('sotto creates no second table. First run: "
      "', view_sql) FROM (",
      MysqlTwinsSql(), ") listed WHERE used IS NULL LIMIT 1), @@SESSION.sql_mode);\n");
}

std::string QuoteWith(char quote, const std::string& text) {
  std::string out(1, quote);
  for (const char c : text) out.append(c == quote ? 2 : 1, c);
  return out + quote;
}

const char* PrivilegesOn(const TableDefinition& table) {
  return table.name == "Systems" ? "SELECT, INSERT, UPDATE" : "SELECT, INSERT, UPDATE, DELETE";
}

std::string PostgresScript(const StoreUrl& url) {
  std::vector<std::string> rows;
  for (const TableDefinition& table : AllTables(SqlDialect::kPostgres)) {
    rows.push_back(absl::StrCat("('", absl::AsciiStrToLower(table.name), "', '",
                                PrivilegesOn(table), "', ", QuoteWith('\'', table.create_sql),
                                ")"));
  }
  const std::string block = absl::StrReplaceAll(
      kPostgresBlock, {{"{role}", QuoteWith('\'', url.user)},
                       {"{schema}", url.schema.empty() ? "NULL" : QuoteWith('\'', url.schema)},
                       {"{role_setting}", LoginSettingSql("role")},
                       {"{path_setting}", LoginSettingSql("search_path")},
                       {"{schemas}", SchemasOfPathSql("node_role", "role_path")},
                       {"{twins}", PostgresTwinsSql("schemas", "node_role")},
                       {"{schema_owner}", kOwnerOfHomeSql},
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
  if (url.dialect == SqlDialect::kPostgres) return PostgresScript(url);
  const bool is_mysql = url.dialect == SqlDialect::kMysql;
  std::string out =
      is_mysql ? absl::StrCat("USE ", QuoteWith('`', url.database), ";\n", MysqlTwinGuard()) : "";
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
