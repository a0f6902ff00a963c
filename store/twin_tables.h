// Finds twins: an application's tables that have the name and the columns of Systems or
// ClusterDiscovery, but in another letter case. An ORM creates them with quoted names.
//
// Threads: as the transaction. It only reads. Errors: those of sql.h.
#ifndef SOTTO_STORE_TWIN_TABLES_H_
#define SOTTO_STORE_TWIN_TABLES_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "store/sql/database.h"

namespace sotto {

// The names include the schema, and are quoted for SQL.
struct TwinTable {
  std::string name;
  std::string used;      // sotto's own table, if there is one
  std::string view;      // the view that makes sotto use the twin
  std::string view_sql;  // creates that view; without a final semicolon
};

// Looks where the role looks for its tables. It omits a pair in which one is a view, because an
// operator has connected those two.
absl::StatusOr<std::vector<TwinTable>> FindTwinTables(SqlTransaction& transaction);

// FAILED_PRECONDITION SCHEMA_NOT_ALLOWED with the SQL of the views, if a missing table has a twin.
absl::Status CheckNoTwinTables(SqlTransaction& transaction);

// The queries behind FindTwinTables. Their columns are twin, used, alias and view_sql.
// `schemas` is an expression for the search path, and `role` one for the node's role.
std::string PostgresTwinsSql(const std::string& schemas, const std::string& role);
std::string MysqlTwinsSql();

}  // namespace sotto

#endif  // SOTTO_STORE_TWIN_TABLES_H_
