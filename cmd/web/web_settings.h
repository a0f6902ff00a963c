// The settings of sotto-web, from web.toml and environment variables (docs/web-ui.md).
#ifndef SOTTO_CMD_WEB_WEB_SETTINGS_H_
#define SOTTO_CMD_WEB_WEB_SETTINGS_H_

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/member.h"

namespace sotto {

struct WebSettings {
  Endpoint bind;
  std::vector<std::string> nodes;  // socket paths of local nodes
  // "/path", "file:/path", "credential:NAME" or "env:NAME"; both or neither.
  std::string certificate, key;
  std::string cookie_secret;  // source of 32 Base64-encoded bytes; a missing file is created
  std::string logout_file;    // empty: logouts are kept in memory only
  std::chrono::seconds session = std::chrono::hours(12);
  bool behind_proxy = false;  // a proxy terminates TLS and sets X-Forwarded-For
  bool plain_http = false;    // the network is trusted with logins, as a VPN can be
  bool open = false;  // without accounts, serve all local users, not only the sockets' readers
  std::map<std::string, std::string> users;   // name to bcrypt hash
  std::map<std::string, std::string> tokens;  // name to "sha256:…"

  bool has_accounts() const { return !users.empty() || !tokens.empty(); }
};

inline constexpr char kDefaultWebConfig[] = "/etc/sotto-web/web.toml";

// Reads the file, then applies the overrides in `env`: SOTTO_WEB_BIND, _NODES, _CERTIFICATE, _KEY,
// _COOKIE_SECRET, _LOGOUT_FILE, _SESSION, _BEHIND_PROXY, _PLAIN_HTTP, _OPEN. Only the default file
// may be missing. Relative paths in the file start at its directory.
// Errors: WEB_CONFIG_INVALID with file and line; those of CheckOpen and CheckEncrypted.
absl::StatusOr<WebSettings> LoadWebSettings(const std::string& path,
                                            const std::map<std::string, std::string>& env);

// Returns WEB_OPEN_TO_ALL if other hosts could reach the web UI without authentication.
absl::Status CheckOpen(const WebSettings& settings);
// Returns WEB_CONFIG_INVALID if logins would cross the network unencrypted, unless that is chosen.
absl::Status CheckEncrypted(const WebSettings& settings);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_SETTINGS_H_
