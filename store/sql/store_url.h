// The URL of `[store] url`, taken apart:
//
//   sqlite:/absolute/path, sqlite:relative/path
//   postgres://user@host[:port][,host[:port]…]/database    (or postgresql://)
//     ?sslmode=verify-full|require|disable  ?sslrootcert=/file  ?host=/socket/directory  ?port=N
//     ?target_session_attrs=…       ?connect_timeout=SECONDS  ?schema=NAME
//   mysql://user@host[:port][,host[:port]…]/database
//     ?ssl-mode=VERIFY_IDENTITY|REQUIRED|DISABLED  ?ssl-ca=/file  ?socket=/path
//
// and the other parameters of libpq and of Mattermost's DataSource (store_url_parameters.cc).
// TLS with the server's certificate and name verified is the rule. Going without is accepted on
// Unix sockets, and on loopback where it is asked for. A password never stands in a URL, nor in
// any message of this file. The modes `require` and `REQUIRED` verify the server too.
#ifndef SOTTO_STORE_SQL_STORE_URL_H_
#define SOTTO_STORE_SQL_STORE_URL_H_

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "store/sql/sql.h"

namespace sotto {

// Debian's CA bundle. A URL that names no CA file uses it, or the bundle of another distribution.
inline constexpr std::string_view kSystemAuthorities = "/etc/ssl/certs/ca-certificates.crt";
// The first CA bundle that this host has. If it has none, Debian's path, for the error message.
std::string SystemCaBundle();

struct StoreHost {
  std::string name;   // or an IP address
  uint16_t port = 0;  // the server's default where the URL has none
  friend bool operator==(const StoreHost&, const StoreHost&) = default;
};

struct StoreUrl {
  SqlDialect dialect = SqlDialect::kSqlite;
  std::string path;              // SQLite: the file
  std::vector<StoreHost> hosts;  // servers that hold the same; none: a Unix socket
  std::string socket;            // PostgreSQL: the folder of the socket; MySQL: the socket
  uint16_t port = 0;             // of a Unix socket
  std::string user;              // default: the name of this process's user
  std::string database;
  std::string schema;  // PostgreSQL: the role must use it; empty: any
  bool tls = false;
  std::string ca_file;        // PEM, where `tls`
  std::string session_attrs;  // as libpq's target_session_attrs; empty: see server_list.h
  std::chrono::seconds connect_timeout{0};                     // for one host; 0: no limit
  std::vector<std::pair<std::string, std::string>> for_libpq;  // as they are
  std::string display;              // without user and parameters, but with the socket
  bool is_deadline_strict = false;  // from StoreOptions
  bool names_ca = false;            // otherwise `ca_file` is the default
};

// INVALID_ARGUMENT STORE_URL_INVALID, with what is wrong and what would be right.
absl::StatusOr<StoreUrl> ParseStoreUrl(std::string_view url);

// The path of an sqlite URL; STORE_URL_INVALID for the others.
absl::StatusOr<std::string> SqlitePath(std::string_view url);

// `url` without user name, password and parameters: fit for a log, whatever was typed.
std::string RedactStoreUrl(std::string_view url);

// Whether a refused `url` may have a password outside the two usual places: an "@" follows a "/",
// "?" or "#", or "password=" is part of a name or value. Only its scheme may then be shown.
bool MayHidePassword(std::string_view url);

// Removes the password from a server's URL, where it follows the user or is the parameter
// "password". Returns it decoded, or empty if there is none. STORE_URL_INVALID if the rest is
// invalid.
absl::StatusOr<std::string> TakeUrlPassword(std::string* url);

// What to write in the place of a URL that is none, as lines of [store]: the same database, as far
// as it can be told. `sqlite_url` stands for a file.
std::string StoreUrlFix(std::string_view url, std::string_view sqlite_url);

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_STORE_URL_H_
