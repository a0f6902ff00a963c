#include "store/sql/store_url_parameters.h"

#include <algorithm>
#include <span>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "gossip/base/edit_distance.h"
#include "gossip/base/url_text.h"

namespace sotto {
namespace {

using Kind = UrlParameterKind;

struct UrlOption {
  std::string_view name;
  Kind kind;
  std::string_view why = {};
};

constexpr std::string_view kNoClientCertificate =
    "sotto authenticates to the database with a password, not a client certificate; remove this "
    "parameter";
constexpr std::string_view kOfTheRole =
    "set it for the role on the server instead: ALTER ROLE name SET setting = value";
constexpr std::string_view kNoRevocation =
    "sotto does not read revocation lists for the database's CA; remove this parameter";

constexpr UrlOption kOfPostgres[] = {
    {"connect_timeout", Kind::kKnown},
    {"dbname", Kind::kKnown},
    {"host", Kind::kKnown},
    {"port", Kind::kKnown},
    {"schema", Kind::kKnown},
    {"sslmode", Kind::kKnown},
    {"sslrootcert", Kind::kKnown},
    {"target_session_attrs", Kind::kKnown},
    {"user", Kind::kKnown},
    {"application_name", Kind::kForLibpq},
    {"channel_binding", Kind::kForLibpq},
    {"keepalives", Kind::kForLibpq},
    {"keepalives_count", Kind::kForLibpq},
    {"keepalives_idle", Kind::kForLibpq},
    {"keepalives_interval", Kind::kForLibpq},
    {"ssl_max_protocol_version", Kind::kForLibpq},
    {"ssl_min_protocol_version", Kind::kForLibpq},
    {"tcp_user_timeout", Kind::kForLibpq},
    {"binary_parameters", Kind::kIdle},
    {"client_encoding", Kind::kIdle},
    {"fallback_application_name", Kind::kIdle},
    {"gssencmode", Kind::kIdle},
    {"load_balance_hosts", Kind::kIdle},
    {"sslcompression", Kind::kIdle},
    {"sslnegotiation", Kind::kIdle},
    {"sslsni", Kind::kIdle},
    {"hostaddr", Kind::kRefused, "sotto resolves the host by its name; remove this parameter"},
    {"options", Kind::kRefused, kOfTheRole},
    {"search_path", Kind::kRefused, kOfTheRole},
    {"service", Kind::kRefused,
     "sotto does not read service files; put the user, host and database in the URL"},
    {"sslcert", Kind::kRefused, kNoClientCertificate},
    {"sslcrl", Kind::kRefused, kNoRevocation},
    {"sslcrldir", Kind::kRefused, kNoRevocation},
    {"sslkey", Kind::kRefused, kNoClientCertificate},
    {"statement_timeout", Kind::kRefused,
     "sotto sets its own timeout for each statement; remove this parameter"},
};

constexpr UrlOption kOfMysql[] = {
    {"connect_timeout", Kind::kKnown},
    {"socket", Kind::kKnown},
    {"ssl-ca", Kind::kKnown},
    {"ssl-mode", Kind::kKnown},
    {"tls", Kind::kKnown},
    {"allowNativePasswords", Kind::kIdle},
    {"charset", Kind::kIdle},
    {"checkConnLiveness", Kind::kIdle},
    {"clientFoundRows", Kind::kIdle},
    {"collation", Kind::kIdle},
    {"columnsWithAlias", Kind::kIdle},
    {"interpolateParams", Kind::kIdle},
    {"loc", Kind::kIdle},
    {"maxAllowedPacket", Kind::kIdle},
    {"multiStatements", Kind::kIdle},
    {"parseTime", Kind::kIdle},
    {"readTimeout", Kind::kIdle},
    {"rejectReadOnly", Kind::kIdle},
    {"timeout", Kind::kIdle},
    {"writeTimeout", Kind::kIdle},
    {"ssl-cert", Kind::kRefused, kNoClientCertificate},
    {"ssl-crl", Kind::kRefused, kNoRevocation},
    {"ssl-key", Kind::kRefused, kNoClientCertificate},
};

// They configure an application's own connection pool, or adapt its driver to a pooler.
constexpr std::string_view kPoolSettings[] = {
    // Prisma
    "connection_limit", "max_connection_lifetime", "max_idle_connection_lifetime", "pgbouncer",
    "socket_timeout", "statement_cache_size",
    // Rails
    "advisory_locks", "checkout_timeout", "idle_timeout", "keepalive", "max_age", "max_connections",
    "min_connections", "pool", "prepared_statements", "reaping_frequency", "statement_limit",
    // pgx
    "default_query_exec_mode", "description_cache_capacity", "prefer_simple_protocol",
    "statement_cache_capacity", "statement_cache_mode"};

bool IsPoolSetting(std::string_view name) {
  if (std::ranges::contains(kPoolSettings, name)) return true;
  // A password must not pass for one, because the URL is shown.
  return name.starts_with("pool_") && !absl::AsciiStrToLower(std::string(name)).contains("pass");
}

std::span<const UrlOption> RowsOf(SqlDialect dialect) {
  return dialect == SqlDialect::kMysql ? std::span<const UrlOption>(kOfMysql) : kOfPostgres;
}

}  // namespace

UrlParameter FindUrlParameter(SqlDialect dialect, std::string_view name) {
  for (const UrlOption& row : RowsOf(dialect)) {
    if (row.name == name) return {row.kind, row.why};
  }
  return {IsPoolSetting(name) ? Kind::kIdle : Kind::kUnknown, {}};
}

std::string NearUrlParameters(SqlDialect dialect, std::string_view name) {
  std::string_view nearest;
  size_t least = 4;
  std::string all;
  for (const UrlOption& row : RowsOf(dialect)) {
    if (row.kind != Kind::kKnown) continue;
    absl::StrAppend(&all, all.empty() ? "the supported parameters are " : ", ",
                    std::string(row.name));
    const size_t distance = EditDistance(name, row.name);
    if (distance >= least) continue;
    least = distance;
    nearest = row.name;
  }
  return nearest.empty() ? all : absl::StrCat("did you mean \"", std::string(nearest), "\"?");
}

TlsModeNames TlsModeNamesOf(SqlDialect dialect) {
  if (dialect == SqlDialect::kMysql) return {"ssl-mode", "DISABLED", "REQUIRED", "VERIFY_IDENTITY"};
  return {"sslmode", "disable", "require", "verify-full"};
}

}  // namespace sotto
