// PostgreSQL behind sql.h, by libpq's asynchronous calls.
//
// Only the URL and the password select the server and the user. The driver overrides the PG*
// variables and the files in the home directory, except for those in client_variables.h.
// The host's name is resolved by the deadline (server_list.h), and its addresses are tried in turn.
// A call that is late closes the connection; the server itself ends the statement about then.
#ifndef SOTTO_STORE_SQL_POSTGRES_SQL_H_
#define SOTTO_STORE_SQL_POSTGRES_SQL_H_

#include <memory>

#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"
#include "store/sql/sql.h"
#include "store/sql/store_url.h"

namespace sotto {

// An empty password: none is sent. DB_CLIENT_MISSING: there is no libpq (client_library.h).
absl::StatusOr<std::unique_ptr<SqlDriver>> MakePostgresDriver(StoreUrl url, SecretBytes password);

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_POSTGRES_SQL_H_
