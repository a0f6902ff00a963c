// Serves the web UI's files, the login, and live updates of the nodes' state.
//
// It is read-only. Unauthenticated clients get only the login page and its assets.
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

#include "cmd/http/host_names.h"
#include "cmd/http/http_handler.h"
#include "cmd/http/http_server.h"
#include "cmd/web/feed/node_feed.h"
#include "cmd/web/login_limit.h"
#include "cmd/web/sessions.h"
#include "cmd/web/web_settings.h"

namespace sotto {

class WebHandler final : public HttpHandler {
 public:
  // `once` is a single-use login token for /open?once=TOKEN, or empty for none.
  // `feed` and `loop` must outlive the handler's last call.
  WebHandler(WebSettings settings, SecretBytes cookie_secret, std::string once,
             const NodeFeed* feed, std::shared_ptr<HttpLoop> loop);
  ~WebHandler() override;

  void Handle(HttpRequest request, std::shared_ptr<HttpCall> call) override;
  HttpResponse Refusal(int http_status, std::string_view code, std::string_view message) override;

  // Applies reloaded settings. Call it on the server's thread.
  void Configure(WebSettings settings, SecretBytes cookie_secret);

 private:
  using Call = std::shared_ptr<HttpCall>;
  struct Login {
    std::string user, password, client;
    Call call;
  };

  bool IsOpen() const { return settings_.is_open() && !has_link_; }
  // Authenticates the request by cookie or token. Returns nullopt if that fails.
  std::optional<std::string> UserOf(const HttpRequest& request) const;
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
  std::string once_;
  const bool has_link_;
  const std::string cookie_name_;
  const NodeFeed* const feed_;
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
