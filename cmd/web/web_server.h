// The web UI's server, used by sotto-web, `sotto dashboard` and `sotto demo`.
//
// Threads: the server runs its own. Create, reload and destroy it from a single thread.
#ifndef SOTTO_CMD_WEB_WEB_SERVER_H_
#define SOTTO_CMD_WEB_WEB_SERVER_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/web/web_settings.h"

namespace sotto {

class WebServer {
 public:
  // Errors: ADDRESS_*, WEB_TLS_INVALID, WEB_SECRET_INVALID, and file errors.
  static absl::StatusOr<std::unique_ptr<WebServer>> Start(const WebSettings& settings);
  // Listens on a free loopback port. Only the first client to open link() is logged in.
  static absl::StatusOr<std::unique_ptr<WebServer>> StartWithLink(
      const std::vector<std::string>& nodes);
  ~WebServer();
  WebServer(const WebServer&) = delete;
  WebServer& operator=(const WebServer&) = delete;

  // "https://10.0.3.11:7980".
  std::string address() const;
  // The single-use login URL. Empty for a server created by Start().
  std::string link() const;

  // Applies the settings, all or nothing. Returns the changed settings that need a restart.
  // WEB_NEEDS_RESTART: they would turn off TLS or authentication. Also the codes of Start().
  absl::StatusOr<std::vector<std::string>> Reload(const WebSettings& settings);

 private:
  class Impl;
  explicit WebServer(std::unique_ptr<Impl> impl);
  static absl::StatusOr<std::unique_ptr<WebServer>> Open(const WebSettings& settings,
                                                         const std::string& once);
  std::unique_ptr<Impl> impl_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_SERVER_H_
