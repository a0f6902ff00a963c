// What may be shown of a URL that people typed, right or wrong.
#include <algorithm>
#include <array>
#include <charconv>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/text.h"
#include "store/sql/store_url.h"
#include "store/sql/store_url_internal.h"

namespace sotto {
namespace {

constexpr std::string_view kHidden = "…";
constexpr size_t kNameBytesMax = 63;

// A name and port, an address in brackets; what looks like a port and is none may be a password.
bool IsHost(std::string_view text) {
  const size_t colon = text.ends_with(']') ? text.npos : text.rfind(':');
  const std::string_view name = text.substr(0, colon);
  const bool is_v6 = name.starts_with('[') && name.ends_with(']');
  if (!IsAlphanumericOr(name, is_v6 ? "[]:" : ".-_")) return false;
  if (colon == text.npos) return true;
  const std::string_view port = text.substr(colon + 1);
  unsigned number = 0;
  const auto read = std::from_chars(port.data(), port.data() + port.size(), number);
  return read.ec == std::errc() && read.ptr == port.data() + port.size() && number < 65'536;
}

// "h1:1,h2", also as Go's driver writes it: "tcp(h1:1)".
bool AreHosts(std::string_view text) {
  if (text.starts_with("tcp(") && text.ends_with(')')) text = text.substr(4, text.size() - 5);
  const std::vector<std::string> hosts = absl::StrSplit(std::string(text), ',');
  return std::ranges::all_of(hosts, IsHost);
}

struct Parts {
  std::string_view scheme;  // with "://"; empty: not a URL
  std::string_view before;  // the "@": user and password
  std::string_view hosts, database;
  std::string_view query;
  bool is_clear = false;  // each part is what it seems to be
};

Parts Split(std::string_view url) {
  Parts out;
  const size_t end = url.find("://");
  if (end == url.npos || !IsAlphanumericOr(url.substr(0, end), "+")) return out;
  out.scheme = url.substr(0, end + 3);
  const std::string_view all = url.substr(end + 3);
  const size_t mark = all.find_first_of("?#");
  std::string_view rest = all.substr(0, mark);
  if (mark != all.npos) out.query = all.substr(mark + 1);
  const size_t at = rest.rfind('@');
  // A password with a "?" in it hides the "@" that ends it.
  out.is_clear = at != rest.npos || !all.contains("@");
  if (at != rest.npos) {
    out.before = rest.substr(0, at);
    rest.remove_prefix(at + 1);
  }
  out.hosts = rest.substr(0, rest.find('/'));
  if (out.hosts.size() < rest.size()) out.database = rest.substr(out.hosts.size() + 1);
  out.is_clear &= AreHosts(out.hosts) && (!MayHidePassword(url) || ParseStoreUrl(url).ok());
  return out;
}

std::string Line(std::string_view url) { return absl::StrCat("url = \"", std::string(url), "\""); }

std::string AnyServer(std::string_view scheme) {
  return Line(absl::StrCat(std::string(scheme), "user@host/database"));
}

// The same server and database, and of the parameters those that can stay.
std::string FixServer(const Parts& parts) {
  const std::string_view user = parts.before.substr(0, parts.before.find(':'));
  const bool has_name = IsAlphanumericOr(user, "._-") && user.size() <= kNameBytesMax;
  std::string url = absl::StrCat(std::string(parts.scheme), has_name ? std::string(user) : "user",
                                 parts.before.empty() ? "" : "@", std::string(parts.hosts), "/",
                                 std::string(parts.database));
  bool is_good = ParseStoreUrl(url).ok();
  bool had_password = parts.before.contains(":");
  const std::vector<std::string> parameters =
      absl::StrSplit(WithoutJsonEscapes(parts.query), '&', absl::SkipEmpty());
  // Twice: the place of a Unix socket may stand behind what needs one.
  for (int round = 0; round < 2; ++round) {
    for (const std::string& parameter : parameters) {
      had_password |=
          absl::AsciiStrToLower(parameter.substr(0, parameter.find('='))).contains("pass");
      const std::string start = url + (url.contains("?") ? "&" : "?");
      std::string longer = start + parameter;
      // Without its CA, the URL would trust the system's CAs instead.
      const bool is_ca = parameter.starts_with("sslrootcert=") || parameter.starts_with("ssl-ca=");
      if (is_ca && !ParseStoreUrl(longer).ok()) {
        longer =
            start + (parts.scheme == "mysql://" ? "ssl-ca" : "sslrootcert") + "=/path/to/ca.crt";
      }
      if (!ParseStoreUrl(longer).ok()) continue;
      url = longer;
      is_good = true;
    }
  }
  if (!parts.is_clear || !is_good) return AnyServer(parts.scheme);
  return absl::StrCat(Line(url),
                      had_password ? " and password_file = \"/etc/sotto/sql.pass\"" : "");
}

}  // namespace

std::string RedactStoreUrl(std::string_view url) {
  if (url.starts_with("sqlite:")) {
    // A file has neither user nor parameters; what looks like them was meant for something else.
    const bool has_host = url.starts_with("sqlite://") && !url.starts_with("sqlite:///");
    const bool is_file =
        !(has_host && url.contains("@")) && !(url.contains("?") && url.contains("="));
    return is_file ? std::string(url) : absl::StrCat("sqlite:", std::string(kHidden));
  }
  const Parts parts = Split(url);
  // Not a URL at all; it may be a password in the wrong place.
  if (parts.scheme.empty()) return std::string(url.empty() ? "" : kHidden);
  if (!parts.is_clear) return absl::StrCat(std::string(parts.scheme), std::string(kHidden));
  return absl::StrCat(std::string(parts.scheme), std::string(parts.hosts),
                      parts.database.empty() ? "" : "/", std::string(parts.database));
}

std::string StoreUrlFix(std::string_view url, std::string_view sqlite_url) {
  const Parts parts = Split(url);
  for (const std::string_view scheme : {"postgres://", "postgresql://", "mysql://"}) {
    if (parts.scheme == scheme) return FixServer(parts);
  }
  const std::string lower = absl::AsciiStrToLower(std::string(url));
  for (const std::string_view word : {"mysql", "maria", "tcp("}) {
    if (lower.contains(word)) return AnyServer("mysql://");
  }
  for (const std::string_view word : {"postgres", "pgsql", "host=", "dbname="}) {
    if (lower.contains(word)) return AnyServer("postgres://");
  }
  if (lower.empty() || lower.starts_with("sqlite") || lower.front() == '/') return Line(sqlite_url);
  return absl::StrCat(Line(sqlite_url),
                      " for a database on this host only; for a shared database server: ",
                      AnyServer("postgres://"));
}

}  // namespace sotto
