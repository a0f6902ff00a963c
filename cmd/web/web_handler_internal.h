// Serves the web UI's files, the login, and live updates of the nodes' state.
//
// It is read-only. Unauthenticated clients get only the login page and its assets. Without accounts
// or links, the local user who has connected decides on access (socket_readers.h).
// Threads: the HTTP server's; passwords and member details each have a worker thread.
#ifndef SOTTO_CMD_WEB_WEB_HANDLER_INTERNAL_H_
#define SOTTO_CMD_WEB_WEB_HANDLER_INTERNAL_H_

#include <boost/asio/thread_pool.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/web/feed/node_feed.h"
#include "cmd/web/login_limit.h"
#include "cmd/web/sessions.h"
#include "cmd/web/socket_readers.h"
#include "cmd/web/web_settings.h"
#include "gossip/server/http/host_names.h"
#include "gossip/server/http/http_handler.h"
#include "gossip/server/http/http_server.h"

namespace sotto {

// The tokens for /open?once=TOKEN, or empty for none. One login uses up both.
struct LoginLinks {
  std::string printed;
  std::string for_browser;  // see WebServer::browser_link()
  uid_t browser_user = 0;
};

class WebHandler final : public HttpHandler {
 public:
  // `feed`, `readers` and `loop` must outlive the handler's last call.
  WebHandler(WebSettings settings, SecretBytes cookie_secret, LoginLinks links,
             const NodeFeed* feed, SocketReaders* readers, std::shared_ptr<HttpLoop> loop);
  ~WebHandler() override;

  void Handle(HttpRequest request, std::shared_ptr<HttpCall> call) override;
  HttpResponse Refusal(int http_status, std::string_view code, std::string_view message) override;

  // Applies reloaded settings. Call it on the server's thread.
  void Configure(WebSettings settings, SecretBytes cookie_secret);

 private:
  using Call = std::shared_ptr<HttpCall>;
  using Peer = absl::StatusOr<uid_t>;  // the local user who has connected
  struct Login {
    std::string user, password, client;
    Call call;
  };

  bool HasLogin() const { return settings_.has_accounts() || has_link_; }
  // Fails if there are accounts, which make the local user irrelevant.
  Peer PeerOf(const Call& call) const;
  // Authenticates the request by cookie, token or local user. Returns nullopt if that fails.
  std::optional<std::string> UserOf(const HttpRequest& request, const Peer& peer) const;
  HttpResponse LoginPage() const;
  HttpResponse Unauthorized(const std::string& path, const Peer& peer) const;
  // The value that this user's sessions are bound to, or nullopt for an unknown user.
  std::optional<std::string> ProofOf(std::string_view user) const;
  void ServeApi(const HttpRequest& request, const std::string& user, const Call& call);
  void ServeStream(const HttpRequest& request, const std::string& query, const Call& call);
  // Concurrent requests for one member share one request to the daemon.
  void ServeMember(const std::string& name, const Call& call);
  void LogIn(const HttpRequest& request, const Call& call);
  // One at a time, so that each attempt sees the failures before it.
  void CheckNextLogin();
  void LogOut(const HttpRequest& request, const Call& call);
  void OpenOnce(std::string_view word, const Call& call);
  void Welcome(const std::string& user, const Call& call);
  std::string CookieOf(const HttpRequest& request) const;
  // The client's address, from the socket or from the reverse proxy's header.
  std::string AddressOf(const HttpRequest& request, const Call& call) const;

  WebSettings settings_;
  LoginLinks links_;
  const bool has_link_;
  std::optional<uid_t> link_user_;  // the local user who opened the link, if known
  const std::string cookie_name_;
  const NodeFeed* const feed_;
  SocketReaders* const readers_;
  const std::shared_ptr<HttpLoop> loop_;
  const HostNames hosts_;
  Sessions sessions_;
  LoginLimit limit_;
  std::deque<Login> logins_;                               // the first one is being checked
  boost::asio::thread_pool worker_{1};                     // checks passwords and stores logouts
  std::map<std::string, std::vector<Call>> member_calls_;  // waiting, by member name
  boost::asio::thread_pool member_worker_{1};
};

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_WEB_HANDLER_INTERNAL_H_
