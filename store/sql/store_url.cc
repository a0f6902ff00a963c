#include "store/sql/store_url.h"

#include <arpa/inet.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "gossip/base/url_text.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/sql/store_url_internal.h"
#include "store/sql/store_url_parameters.h"

namespace sotto {
namespace {

constexpr uint16_t kPostgresPort = 5432;
constexpr uint16_t kMysqlPort = 3306;
constexpr size_t kSocketBytesMax = 107;
constexpr int kHostsMax = 16;
constexpr std::string_view kPasswordPlace =
    "the URL must not contain a password, because it appears in logs and command output. Put the "
    "password in a file with mode 0600 and set store.password_file. Or set store.url to env:NAME, "
    "and put the URL with a percent-encoded password into that variable";

absl::Status InvalidUrl(std::string_view url, std::string_view why) {
  const bool is_hidden = MayHidePassword(url);  // `why` may quote a part of that password
  const std::string shown =
      is_hidden ? std::string(url.substr(0, url.find("://"))) + "://…" : RedactStoreUrl(url);
  return CodedError(
      absl::StatusCode::kInvalidArgument, codes::kStoreUrlInvalid,
      absl::StrCat("store.url \"", shown, "\": ", std::string(is_hidden ? kPasswordPlace : why)));
}

// Whether "password=" occurs anywhere but in the name of a parameter.
bool HasStrayPassword(std::string_view url) {
  const std::string lower = absl::AsciiStrToLower(std::string(url));
  std::string_view query = lower;
  for (std::string_view part = TakeUntil(&query, '?');;) {
    if (part.find("password=") != part.npos || part.find("pwd=") != part.npos) return true;
    if (query.empty()) return false;
    part = TakeUntil(&query, '&');
    TakeUntil(&part, '=');
  }
}

// nullopt for a broken escape, or a NUL, at which a C library would end.
std::optional<std::string> DecodeName(std::string_view text) {
  std::optional<std::string> name = PercentDecode(text);
  if (name && name->find('\0') != std::string::npos) return std::nullopt;
  return name;
}

std::optional<uint16_t> ParsePort(std::string_view text) {
  uint16_t port = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), port);
  if (read.ec != std::errc() || read.ptr != text.data() + text.size() || port == 0) {
    return std::nullopt;
  }
  return port;
}

// What libpq takes for target_session_attrs.
constexpr std::array<std::string_view, 6> kSessionAttrs = {
    "any", "prefer-standby", "primary", "read-only", "read-write", "standby"};

// One URL of a server on its way through.
class ServerUrl {
 public:
  ServerUrl(std::string_view url, std::string_view scheme, SqlDialect dialect)
      : url_(url), scheme_(scheme), is_mysql_(dialect == SqlDialect::kMysql) {
    out_.dialect = dialect;
  }

  absl::StatusOr<StoreUrl> Parse(std::string_view rest) {
    if (rest.find('#') != std::string_view::npos) {
      return Invalid("\"#\" is not allowed; inside a name, write %23");
    }
    std::string_view query = rest;
    std::string_view place = TakeUntil(&query, '?');
    if (HasStrayPassword(rest)) return Invalid(kPasswordPlace);
    std::string_view path = place;
    const std::string_view authority = TakeUntil(&path, '/');
    SOTTO_RETURN_IF_ERROR(ParseAuthority(authority));
    // A "/" in a password ends the hosts too early.
    if (path.find('@') != std::string_view::npos) return Invalid(kPasswordPlace);
    const auto database = DecodeName(path);
    if (!database.has_value()) return Invalid("invalid % escape in the database name");
    if (database->find('/') != std::string::npos) {
      return Invalid("the database name contains a \"/\"");
    }
    out_.database = *database;
    while (!query.empty()) SOTTO_RETURN_IF_ERROR(ParseParameter(TakeUntil(&query, '&')));
    SOTTO_RETURN_IF_ERROR(Finish());
    return std::move(out_);
  }

 private:
  absl::Status Invalid(std::string_view why) const { return InvalidUrl(url_, why); }

  std::string Form() const {
    return absl::StrCat(
        "expected ", scheme_, "user@host/database, or ", scheme_,
        is_mysql_ ? "user@/database?socket=/path" : "user@/database?host=/directory");
  }

  absl::Status ParseAuthority(std::string_view authority) {
    const size_t at = authority.rfind('@');
    if (at != std::string_view::npos) {
      const std::string_view user = authority.substr(0, at);
      if (user.find(':') != std::string_view::npos) return Invalid(kPasswordPlace);
      const auto name = DecodeName(user);
      if (!name.has_value()) return Invalid("invalid % escape in the user name");
      out_.user = *name;
      authority.remove_prefix(at + 1);
    }
    if (is_mysql_ && authority.starts_with("unix(")) {
      return Invalid("for a Unix socket, write mysql://user@/database?socket=/path");
    }
    // As Go's driver has it.
    if (is_mysql_ && authority.starts_with("tcp(") && authority.ends_with(')')) {
      authority = authority.substr(4, authority.size() - 5);
    }
    return authority.empty() ? absl::OkStatus() : ParseHosts(authority);
  }

  absl::Status ParseHosts(std::string_view text) {
    const auto count = std::count(text.begin(), text.end(), ',') + 1;
    if (count > kHostsMax) return Invalid(absl::StrCat("more than ", kHostsMax, " hosts"));
    for (auto i = count; i > 0; --i) SOTTO_RETURN_IF_ERROR(ParseHost(TakeUntil(&text, ',')));
    return absl::OkStatus();
  }

  absl::Status ParseHost(std::string_view text) {
    StoreHost host;
    if (text.starts_with('[')) {
      const size_t end = text.find(']');
      if (end == std::string_view::npos) return Invalid("a \"[\" has no matching \"]\"");
      host.name = std::string(text.substr(1, end - 1));
      in6_addr ignored{};
      if (inet_pton(AF_INET6, host.name.c_str(), &ignored) != 1) {
        return Invalid("the text between [ and ] is not an IPv6 address");
      }
      text.remove_prefix(end + 1);
      if (!text.empty() && !text.starts_with(':')) return Invalid("expected \":port\" after \"]\"");
    } else {
      host.name = std::string(text.substr(0, text.find(':')));
      text.remove_prefix(host.name.size());
      const bool is_name = IsAlphanumericOr(host.name, ".-_");
      if (!is_name) return Invalid("the host is not a valid host name or IP address");
      if (host.name.empty()) return Invalid("a host name is empty");
    }
    if (TakePrefix(&text, ":")) {
      const auto port = ParsePort(text);
      if (!port.has_value()) return Invalid("the port must be a number from 1 to 65535");
      host.port = *port;
    }
    out_.hosts.push_back(std::move(host));
    return absl::OkStatus();
  }

  // ---- parameters -------------------------------------------------------------------------------

  absl::Status ParseParameter(std::string_view text) {
    const std::string name(TakeUntil(&text, '='));
    const UrlParameter known = FindUrlParameter(out_.dialect, name);
    const std::string lower = absl::AsciiStrToLower(name);
    if (known.kind != UrlParameterKind::kIdle &&
        (lower.find("pass") != std::string::npos || lower == "pwd")) {
      return Invalid(kPasswordPlace);
    }
    const auto value = DecodeName(text);
    if (!value.has_value()) return Invalid(absl::StrCat("invalid % escape in ", name));
    if (std::find(seen_.begin(), seen_.end(), name) != seen_.end()) {
      return Invalid(absl::StrCat(name, " is given twice"));
    }
    seen_.push_back(name);
    switch (known.kind) {
      case UrlParameterKind::kIdle:
        return absl::OkStatus();
      case UrlParameterKind::kForLibpq:
        out_.for_libpq.emplace_back(name, *value);
        return absl::OkStatus();
      case UrlParameterKind::kRefused:
        return Invalid(absl::StrCat(name, ": ", std::string(known.why)));
      case UrlParameterKind::kUnknown:
        return Invalid(absl::StrCat("unknown parameter \"", name.substr(0, 40), "\"; ",
                                    NearUrlParameters(out_.dialect, name)));
      case UrlParameterKind::kKnown:
        break;
    }
    return SetParameter(name, *value);
  }

  absl::Status SetParameter(const std::string& name, const std::string& value) {
    if (name == "sslmode" || name == "ssl-mode") {
      mode_ = value;
    } else if (name == "tls") {
      mode_ = value == "true" ? "VERIFY_IDENTITY" : value == "false" ? "DISABLED" : value;
    } else if (name == "sslrootcert" || name == "ssl-ca") {
      const bool is_system = !is_mysql_ && value == "system";
      if (!is_system && !value.starts_with('/')) {
        return Invalid(absl::StrCat(name, " must be an absolute path"));
      }
      out_.ca_file = is_system ? SystemCaBundle() : value;
      out_.names_ca = true;
    } else if (name == "connect_timeout") {
      int seconds = 0;
      const auto read = std::from_chars(value.data(), value.data() + value.size(), seconds);
      if (read.ec != std::errc() || read.ptr != value.data() + value.size()) {
        return Invalid("connect_timeout must be a number of seconds");
      }
      out_.connect_timeout = std::chrono::seconds(std::max(seconds, 0));
    } else if (name == "target_session_attrs") {
      if (std::find(kSessionAttrs.begin(), kSessionAttrs.end(), value) == kSessionAttrs.end()) {
        return Invalid(
            absl::StrCat(name, " must be one of ", absl::StrJoin(kSessionAttrs, ", ", AddWord)));
      }
      out_.session_attrs = value;
    } else if (name == "schema") {
      out_.schema = value;
    } else if (name == "port") {
      ports_ = value;
    } else if (name == "user" || name == "dbname") {
      std::string& place = name == "user" ? out_.user : out_.database;
      if (!place.empty()) return Invalid(absl::StrCat("the ", name, " is given twice"));
      place = value;
    } else {
      return SetPlace(name, value);
    }
    return absl::OkStatus();
  }

  static void AddWord(std::string* out, std::string_view word) { out->append(word); }

  // "host" and "socket".
  absl::Status SetPlace(const std::string& name, const std::string& value) {
    const bool is_socket = value.starts_with('/') && value.size() <= kSocketBytesMax &&
                           value.find(',') == std::string::npos;
    if (!out_.hosts.empty()) {
      return Invalid(is_socket ? "the URL has both a host and a Unix socket; remove one of them"
                               : "the host is given twice");
    }
    if (is_socket) {
      out_.socket = value;
      return absl::OkStatus();
    }
    if (is_mysql_ || value.empty() || value.starts_with('/')) {
      return Invalid(absl::StrCat(name, "= must be the absolute ", is_mysql_ ? "path" : "directory",
                                  " of one Unix socket"));
    }
    return ParseHosts(value);
  }

  // One port for all hosts, or one for each.
  absl::Status SetPorts() {
    if (ports_.empty()) return absl::OkStatus();
    std::string_view left = ports_;
    std::vector<uint16_t> ports;
    while (!left.empty()) {
      const auto port = ParsePort(TakeUntil(&left, ','));
      if (!port.has_value()) return Invalid("the port must be a number from 1 to 65535");
      ports.push_back(*port);
    }
    const size_t places = std::max<size_t>(out_.hosts.size(), 1);
    if (ports.size() != 1 && ports.size() != places) {
      return Invalid("give one port for all hosts, or one port for each host");
    }
    if (out_.hosts.empty()) out_.port = ports.front();
    for (size_t i = 0; i < out_.hosts.size(); ++i) {
      if (out_.hosts[i].port != 0) return Invalid("the port is given twice");
      out_.hosts[i].port = ports.size() == 1 ? ports.front() : ports[i];
    }
    return absl::OkStatus();
  }

  // ---- the whole --------------------------------------------------------------------------------

  absl::Status Finish() {
    if (out_.database.empty()) {
      return Invalid(absl::StrCat("the database name is missing; ", Form()));
    }
    if (out_.hosts.empty() && out_.socket.empty()) {
      return Invalid(absl::StrCat("the host is missing; ", Form()));
    }
    if (out_.user.empty()) out_.user = FindAccount(geteuid()).value_or(UserAccount()).name;
    if (out_.user.empty()) {
      return Invalid(
          "the user name is missing, and the uid of this process has no name to use instead");
    }
    SOTTO_RETURN_IF_ERROR(SetPorts());
    const uint16_t usual = is_mysql_ ? kMysqlPort : kPostgresPort;
    if (out_.port == 0) out_.port = usual;
    std::string places;
    for (StoreHost& host : out_.hosts) {
      if (host.port == 0) host.port = usual;
      const bool is_v6 = host.name.find(':') != std::string::npos;
      absl::StrAppend(&places, places.empty() ? "" : ",", is_v6 ? "[" : "", host.name,
                      is_v6 ? "]:" : ":", host.port);
    }
    SOTTO_RETURN_IF_ERROR(SetTls());
    out_.display = absl::StrCat(scheme_, places, "/", out_.database);
    if (!out_.socket.empty()) {
      absl::StrAppend(&out_.display, is_mysql_ ? "?socket=" : "?host=", out_.socket);
    }
    return absl::OkStatus();
  }

  bool IsAllOnLoopback() const {
    return std::all_of(out_.hosts.begin(), out_.hosts.end(),
                       [](const StoreHost& host) { return IsLoopbackHost(host.name); });
  }

  absl::Status SetTls() {
    const std::string mode = absl::AsciiStrToLower(mode_);
    const auto is_mode = [&mode](std::string_view other) {
      return mode == absl::AsciiStrToLower(std::string(other));
    };
    const auto [name, disabled, required, full] = TlsModeNamesOf(out_.dialect);
    const bool is_off = is_mode(disabled);
    // The consoles of managed databases print "require". sotto verifies the server all the same.
    const bool is_full = is_mode(full) || is_mode(required);
    const bool has_host = !out_.hosts.empty();
    if (!mode.empty() && !is_off && !is_full) {
      for (const std::string_view weak :
           {"allow", "prefer", "preferred", "verify-ca", "verify_ca", "skip-verify"}) {
        if (mode != weak) continue;
        return Invalid(absl::StrCat(std::string(name), "=", mode_,
                                    " does not verify the server's identity; use ",
                                    std::string(full), ", which is the default"));
      }
      return Invalid(absl::StrCat(std::string(name), " must be ", std::string(full), ", ",
                                  std::string(required), " or ", std::string(disabled)));
    }
    if (is_off && has_host && !IsAllOnLoopback()) {
      return Invalid(absl::StrCat(std::string(name), "=", mode_,
                                  " would send the cluster key unencrypted; it is allowed only for "
                                  "loopback addresses and Unix sockets"));
    }
    if (!has_host && is_full) {
      return Invalid(absl::StrCat("a Unix socket does not use TLS; remove ", std::string(name),
                                  " from the URL"));
    }
    out_.tls = has_host && !is_off;
    if (!out_.tls && !out_.ca_file.empty()) {
      return Invalid("a CA file is set, but TLS is disabled for this connection");
    }
    if (out_.tls && out_.ca_file.empty()) out_.ca_file = SystemCaBundle();
    return absl::OkStatus();
  }

  const std::string_view url_;
  const std::string scheme_;
  const bool is_mysql_;
  StoreUrl out_;
  std::string mode_, ports_;
  std::vector<std::string> seen_;  // names of parameters
};

}  // namespace

std::string SystemCaBundle() {
  constexpr std::array<std::string_view, 5> kBundles = {
      kSystemAuthorities,                                   // Debian, Ubuntu, Arch
      "/etc/pki/tls/certs/ca-bundle.crt",                   // RHEL, Amazon Linux
      "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora
      "/etc/ssl/ca-bundle.pem",                             // SUSE
      "/etc/ssl/cert.pem"};
  for (const std::string_view bundle : kBundles) {
    std::string path(bundle);
    if (access(path.c_str(), F_OK) == 0) return path;
  }
  return std::string(kSystemAuthorities);
}

std::string WithoutJsonEscapes(std::string_view url) {
  return absl::StrReplaceAll(std::string(url),
                             {{"\\u0026", "&"}, {"\\u003c", "<"}, {"\\u003e", ">"}});
}

bool MayHidePassword(std::string_view url) {
  if (!TakePrefix(&url, "postgres://") && !TakePrefix(&url, "postgresql://") &&
      !TakePrefix(&url, "mysql://")) {
    return false;
  }
  return url.find('@', url.find_first_of("/?#")) != url.npos || HasStrayPassword(url);
}

absl::StatusOr<std::string> TakeUrlPassword(std::string* url) {
  if (!absl::StrContains(*url, "://") || url->starts_with("sqlite:")) return std::string();
  *url = WithoutJsonEscapes(*url);
  const size_t start = url->find("://") + 3;
  const size_t at = url->rfind('@', url->find_first_of("/?#", start));
  const size_t colon = url->find(':', start);
  std::string_view encoded;
  std::string rest = *url;
  if (at != url->npos && colon < at) {
    encoded = std::string_view(*url).substr(colon + 1, at - colon - 1);
    rest.erase(colon, at - colon);
  } else if (const size_t name = std::min(url->find("?password="), url->find("&password="));
             name != url->npos && name >= url->find('?')) {
    const size_t end = std::min(url->find('&', name + 1), url->size());
    encoded = std::string_view(*url).substr(name, end - name);
    TakeUntil(&encoded, '=');
    rest.erase(end == url->size() ? name : name + 1, end - name);
  }
  const absl::Status valid = ParseStoreUrl(rest).status();
  if (!valid.ok() && MayHidePassword(rest)) {
    return InvalidUrl("…", "in a password, write / as %2F, ? as %3F, # as %23 and @ as %40");
  }
  SOTTO_RETURN_IF_ERROR(valid);
  std::optional<std::string> password = DecodeName(encoded);
  if (!password) return InvalidUrl(rest, "invalid % escape in the password; write % as %25");
  *url = std::move(rest);
  return *std::move(password);
}

absl::StatusOr<std::string> SqlitePath(std::string_view url) {
  std::string_view path = url;
  if (!TakePrefix(&path, "sqlite:")) {
    return InvalidUrl(url, "expected sqlite:/absolute/path or sqlite:relative/path");
  }
  if (path.starts_with("//") && !path.starts_with("///")) {
    return InvalidUrl(url, "an SQLite URL has no host; write sqlite:/absolute/path");
  }
  while (path.starts_with("//")) path.remove_prefix(1);
  if (path.empty() || path.ends_with('/')) return InvalidUrl(url, "the file name is missing");
  if (path == ":memory:") {
    return InvalidUrl(
        url,
        "an in-memory database is not allowed, because the cluster key must survive a restart");
  }
  if (path.find('\0') != std::string_view::npos) {
    return InvalidUrl(url, "the path contains a NUL byte");
  }
  return std::string(path);
}

absl::StatusOr<StoreUrl> ParseStoreUrl(std::string_view url) {
  struct Scheme {
    std::string_view text;
    SqlDialect dialect;
  };
  for (const Scheme& scheme :
       {Scheme{"postgres://", SqlDialect::kPostgres},
        Scheme{"postgresql://", SqlDialect::kPostgres}, Scheme{"mysql://", SqlDialect::kMysql}}) {
    if (!url.starts_with(scheme.text)) continue;
    const std::string plain = WithoutJsonEscapes(url);
    return ServerUrl(plain, scheme.text, scheme.dialect)
        .Parse(std::string_view(plain).substr(scheme.text.size()));
  }
  if (url.starts_with("env:")) {
    return InvalidUrl(url,
                      "env:NAME works only in the setting store.url, and the variable must be set "
                      "for this command too");
  }
  if (!url.starts_with("sqlite:")) {
    if (url.find("@tcp(") != url.npos || url.find("@unix(") != url.npos) {
      return InvalidUrl(url, "a MySQL DataSource needs the prefix mysql://");
    }
    return InvalidUrl(
        url, "expected sqlite:/path, postgres://user@host/database or mysql://user@host/database");
  }
  StoreUrl out;
  SOTTO_ASSIGN_OR_RETURN(out.path, SqlitePath(url));
  out.display = absl::StrCat("sqlite:", out.path);
  return out;
}

}  // namespace sotto
