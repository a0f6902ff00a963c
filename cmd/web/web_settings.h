// What sotto-web is told: web.toml, and variables of the same names (docs/web-ui.md).
#ifndef SOTTO_CMD_WEB_WEB_SETTINGS_H_
#define SOTTO_CMD_WEB_WEB_SETTINGS_H_

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/base/member.h"

namespace sotto {

struct WebSettings {
  Endpoint bind;
  std::vector<std::string> nodes;  // sockets, each of one node on this machine
  // "/path", "file:/path", "credential:NAME" or "env:NAME"; both or neither.
  std::string certificate, key;
  std::string cookie_secret;  // 32 bytes, Base64; a file is made where it is missing
  std::string logout_file;    // empty: logouts are kept in memory only
  std::chrono::seconds session = std::chrono::hours(12);
  bool behind_proxy = false;  // which ends TLS, and names the client in X-Forwarded-For
  std::map<std::string, std::string> users;   // name to bcrypt hash
  std::map<std::string, std::string> tokens;  // name to "sha256:…"

  // Whether nobody has to log in.
  bool is_open() const { return users.empty() && tokens.empty(); }
};

inline constexpr char kDefaultWebConfig[] = "/etc/sotto-web/web.toml";

// Reads the file (the default one may be missing: then all is as by default), then `env`, which
// wins:
// SOTTO_WEB_BIND, _NODES, _CERTIFICATE, _KEY, _COOKIE_SECRET, _LOGOUT_FILE, _SESSION,
// _BEHIND_PROXY. Relative paths in the file start at its directory.
// WEB_CONFIG_INVALID with file and line; WEB_OPEN_TO_ALL: beyond loopback, and nobody has to log
// in.
absl::StatusOr<WebSettings> LoadWebSettings(const std::string& path,
                                            const std::map<std::string, std::string>& env);

// WEB_OPEN_TO_ALL: nobody has to log in, and others than this machine's users reach the page.
absl::Status CheckOpen(const WebSettings& settings);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_SETTINGS_H_
