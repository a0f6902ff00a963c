// What stands behind the "?" of a server's URL: the words of libpq, of MySQL's clients, and of the
// Go drivers that Mattermost's DataSource is for. Applications' pool settings are ignored.
#ifndef SOTTO_STORE_SQL_STORE_URL_PARAMETERS_H_
#define SOTTO_STORE_SQL_STORE_URL_PARAMETERS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "store/sql/sql.h"

namespace sotto {

enum class UrlParameterKind : uint8_t {
  kKnown,     // store_url.cc gives it its meaning
  kForLibpq,  // goes to libpq as it is
  kIdle,      // says what is so anyway, or what makes no difference here
  kRefused,   // would make a difference that it can't make
  kUnknown,
};

struct UrlParameter {
  UrlParameterKind kind = UrlParameterKind::kUnknown;
  std::string_view why;  // of a refusal: what to do instead
};

UrlParameter FindUrlParameter(SqlDialect dialect, std::string_view name);

// For a name that is unknown: `did you mean "sslmode"?`, or those that have a meaning.
std::string NearUrlParameters(SqlDialect dialect, std::string_view name);

// The TLS modes of a dialect, as its own clients spell them. sotto ignores their case.
struct TlsModeNames {
  std::string_view parameter, disabled, required, verifying;
};
TlsModeNames TlsModeNamesOf(SqlDialect dialect);

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_STORE_URL_PARAMETERS_H_
