// From the URL of `[store] url` (store_url.h) to the database and its Systems table.
//
// With an "env:" password the variable leaves the environment of the process, and so do some of
// libpq's and libmariadb's own (postgres_sql.h, mysql_sql.h): open before there are threads that
// read the environment.
#ifndef SOTTO_STORE_OPEN_STORE_H_
#define SOTTO_STORE_OPEN_STORE_H_

#include <sys/types.h>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"
#include "store/sql/database.h"
#include "store/sql/store_url.h"
#include "store/systems_table.h"

namespace sotto {

// The login tokens of managed databases have several kilobytes.
inline constexpr size_t kStorePasswordBytesMax = 16'384;

struct StoreOptions {
  // May make the file and the table: for `sotto config init`, `demo` and `store.create = true`. A
  // start that made them under a mistyped path would found a second cluster.
  bool create = false;
  // How long a call may take: on a server all of it, on SQLite its waits for locks of others.
  std::chrono::milliseconds deadline = std::chrono::seconds(5);
  // The source of the database password (secret_source.h, ResolveStoreUrl); empty: there is none.
  std::string password;
  // See FileRules.
  std::optional<uid_t> also_owner;
  // The name of a registered SQLite VFS; empty for the system's. Fault tests put a shim there.
  std::string sqlite_vfs;
  // A strict deadline is not extended for a far server. Unset: strict unless `deadline` has its
  // default value.
  std::optional<bool> is_deadline_strict = std::nullopt;
  // The server's CA, as a path or "env:NAME". It applies if the URL uses TLS and names no CA.
  std::string ca = {};
};

// If `url` is "env:NAME", replaces it with the URL in that variable, without its password. If there
// is one, `password` becomes a source that reads it from the variable, which is never erased.
// The codes of ReadVariableSource, STORE_URL_INVALID, and CONFIG_CONTRADICTION for two passwords.
absl::Status ResolveStoreUrl(std::string* url, std::string* password, bool has_password_file);

// The password that `options` name, or nothing if they name none. The codes of ReadSecretSource.
absl::StatusOr<SecretBytes> ReadStorePassword(const StoreOptions& options);

// The database behind the URL; connects at the first transaction. Each connection reads the
// password and the CA file again.
// STORE_URL_INVALID; the codes of ReadSecretSource; FILE_MISSING, FILE_UNREADABLE for a file of
// authorities; DB_CLIENT_MISSING where the server's client library is not installed.
absl::StatusOr<std::shared_ptr<Database>> OpenDatabase(std::string_view url,
                                                       const StoreOptions& options = {});

// A first look at its Systems table, which is made where it is missing and `create` says so.
absl::Status CheckStore(Database& database, bool create);

// Its Systems table, after a first look at it. Also the codes of sql.h, and for SQLite those of
// CheckSecretFile.
absl::StatusOr<std::unique_ptr<SystemsTable>> OpenSystemsTable(std::string_view url,
                                                               const StoreOptions& options = {});

}  // namespace sotto

#endif  // SOTTO_STORE_OPEN_STORE_H_
