// The environment variables of libpq and libmariadb that no connection option can override.
//
// Only sotto's own programs clear them. An embedding program owns its environment.
// Threads: call it before the process starts a thread. Errors: none.
#ifndef SOTTO_STORE_SQL_CLIENT_VARIABLES_H_
#define SOTTO_STORE_SQL_CLIENT_VARIABLES_H_

#include <cstdlib>
#include <initializer_list>

namespace sotto {

inline void ClearDatabaseVariables() {
  for (const char* name : {"PGSERVICE", "PGSERVICEFILE", "PGDATESTYLE", "PGTZ", "PGGEQO",
                           "LIBMYSQL_PLUGINS", "MARIADB_PLUGIN_DIR"}) {
    unsetenv(name);
  }
}

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_CLIENT_VARIABLES_H_
