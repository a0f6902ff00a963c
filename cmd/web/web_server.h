// The web UI's server, used by sotto-web, `sotto dashboard` and `sotto demo`.
//
// Threads: the server runs its own. Create, reload and destroy it from a single thread.
#ifndef SOTTO_CMD_WEB_WEB_SERVER_H_
#define SOTTO_CMD_WEB_WEB_SERVER_H_

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/web/web_settings.h"

namespace sotto {

struct LoginLinks;

class WebServer {
 public:
  // Errors: ADDRESS_*, WEB_TLS_INVALID, WEB_SECRET_INVALID, and file errors.
  static absl::StatusOr<std::unique_ptr<WebServer>> Start(const WebSettings& settings);
  // Listens on a free loopback port. Only the first client to open either link is logged in.
  static absl::StatusOr<std::unique_ptr<WebServer>> StartWithLink(
      const std::vector<std::string>& nodes, uid_t browser_user);
  ~WebServer();
  WebServer(const WebServer&) = delete;
  WebServer& operator=(const WebServer&) = delete;

  // "https://10.0.3.11:7980".
  std::string address() const;
  // The single-use login URL. Empty for a server created by Start().
  std::string link() const;
  // The URL for a browser's command line, which all local users can see. It works only for
  // `browser_user` and for the users who may read the nodes' sockets.
  std::string browser_link() const;

  // Applies the settings, all or nothing. Returns the changed settings that need a restart.
  // WEB_NEEDS_RESTART: they would turn off TLS or authentication. Also the codes of Start().
  absl::StatusOr<std::vector<std::string>> Reload(const WebSettings& settings);

 private:
  class Impl;
  explicit WebServer(std::unique_ptr<Impl> impl);
  static absl::StatusOr<std::unique_ptr<WebServer>> Open(const WebSettings& settings,
                                                         const LoginLinks& links);
  std::unique_ptr<Impl> impl_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_SERVER_H_
