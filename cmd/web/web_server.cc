#include "cmd/web/web_server.h"

#include <future>
#include <stdexcept>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/web/accounts.h"
#include "cmd/web/feed/node_feed.h"
#include "cmd/web/sessions.h"
#include "cmd/web/socket_readers.h"
#include "cmd/web/web_handler_internal.h"
#include "crypto/secure_random.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/http/http_listener.h"
#include "gossip/server/http/http_server.h"
#include "gossip/server/http/web_tls.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr HttpLimits kLimits{.connections_max = 256, .streams_max = 64, .body_bytes_max = 4 * 1024};
constexpr size_t kLinkLetters = 32;

using Tls = std::shared_ptr<boost::asio::ssl::context>;

absl::StatusOr<Tls> TlsOf(const WebSettings& settings) {
  if (settings.certificate.empty()) return Tls();
  return MakeWebTls(settings.certificate, settings.key);
}

// Without users and tokens, no session has to outlive the process.
absl::StatusOr<SecretBytes> CookieSecretOf(const WebSettings& settings) {
  if (settings.has_accounts()) return LoadCookieSecret(settings.cookie_secret);
  SecretBytes secret(32);
  SOTTO_RETURN_IF_ERROR(FillRandom(secret.mutable_view()));
  return secret;
}

std::string LoginUrl(const std::string& address, const std::string& token) {
  return token.empty() ? "" : absl::StrCat(address, "/open?once=", token);
}

absl::Status NeedsRestart(const std::string& change) {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kWebNeedsRestart,
                    "the new configuration " + change + "; the previous one stays in use");
}

}  // namespace

class WebServer::Impl {
 public:
  Impl(WebSettings settings, SecretBytes secret, const LoginLinks& login_links, Tls tls,
       int listener)
      : runs_with(settings),
        links(login_links),
        tls_(std::move(tls)),
        readers_(settings.nodes),
        feed_(settings.nodes,
              [this] {
                readers_.NoteSockets();
                http_.WakeStreams();
              }),
        handler_(std::move(settings), std::move(secret), links, &feed_, &readers_, http_.loop()) {
    // Both this callback and the update in Use() run on the server's thread.
    http_.Listen(listener, kLimits, &handler_, [this] { return tls_; });
  }
  ~Impl() { http_.Stop(std::chrono::milliseconds(500)); }

  // Returns once the server's thread uses the settings.
  void Use(const WebSettings& settings, SecretBytes secret, Tls tls) {
    runs_with = settings;
    const auto done = std::make_shared<std::promise<void>>();
    const std::future<void> applied = done->get_future();
    http_.loop()->Post([&, done] {
      handler_.Configure(settings, std::move(secret));
      tls_ = std::move(tls);
      done->set_value();
    });
    applied.wait();
    http_.WakeStreams();  // closes the streams of removed users
  }

  WebSettings runs_with;
  const LoginLinks links;

 private:
  Tls tls_;
  HttpServer http_;
  SocketReaders readers_;
  NodeFeed feed_;
  WebHandler handler_;
};

WebServer::WebServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
WebServer::~WebServer() = default;

absl::StatusOr<std::unique_ptr<WebServer>> WebServer::Open(const WebSettings& settings,
                                                           const LoginLinks& links) {
  SOTTO_ASSIGN_OR_RETURN(Tls tls, TlsOf(settings));
  SOTTO_ASSIGN_OR_RETURN(SecretBytes secret, CookieSecretOf(settings));
  SOTTO_ASSIGN_OR_RETURN(const int listener, OpenHttpListener(settings.bind));
  WebSettings bound = settings;
  bound.bind.port = LocalEndpoint(listener).value_or(Endpoint()).port;
  try {
    return std::unique_ptr<WebServer>(new WebServer(std::make_unique<Impl>(
        std::move(bound), std::move(secret), links, std::move(tls), listener)));
  } catch (const std::runtime_error& error) {  // from std::thread or Asio
    return CodedError(absl::StatusCode::kUnavailable, codes::kProcessStartFailed,
                      absl::StrCat("cannot start the threads of the web UI: ", error.what()));
  }
}

absl::StatusOr<std::unique_ptr<WebServer>> WebServer::Start(const WebSettings& settings) {
  return Open(settings, {});
}

absl::StatusOr<std::unique_ptr<WebServer>> WebServer::StartWithLink(
    const std::vector<std::string>& nodes, uid_t browser_user) {
  WebSettings settings;
  SOTTO_ASSIGN_OR_RETURN(settings.bind, ParseHttpBind("127.0.0.1:1"));
  settings.bind.port = 0;  // any free port
  settings.nodes = nodes;
  LoginLinks links{.browser_user = browser_user};
  SOTTO_ASSIGN_OR_RETURN(links.printed, DrawPassword(kLinkLetters));
  SOTTO_ASSIGN_OR_RETURN(links.for_browser, DrawPassword(kLinkLetters));
  return Open(settings, links);
}

std::string WebServer::address() const {
  return absl::StrCat(impl_->runs_with.certificate.empty() ? "http://" : "https://",
                      ToString(impl_->runs_with.bind));
}

std::string WebServer::link() const { return LoginUrl(address(), impl_->links.printed); }

std::string WebServer::browser_link() const {
  return LoginUrl(address(), impl_->links.for_browser);
}

absl::StatusOr<std::vector<std::string>> WebServer::Reload(const WebSettings& settings) {
  const WebSettings& now = impl_->runs_with;
  WebSettings next = settings;
  next.bind = now.bind;
  next.nodes = now.nodes;
  // A file that is half written, or missing for a moment, must not remove a protection.
  WebSettings exposed = next;
  exposed.behind_proxy = now.behind_proxy || next.behind_proxy;
  SOTTO_RETURN_IF_ERROR(CheckOpen(exposed));
  if (!next.has_accounts() && now.has_accounts()) return NeedsRestart("has no users or tokens");
  if (next.certificate.empty() && !now.certificate.empty()) return NeedsRestart("turns TLS off");
  SOTTO_RETURN_IF_ERROR(CheckEncrypted(next));
  SOTTO_ASSIGN_OR_RETURN(Tls tls, TlsOf(next));
  SOTTO_ASSIGN_OR_RETURN(SecretBytes secret, CookieSecretOf(next));

  std::vector<std::string> needs_restart;
  Endpoint wanted = settings.bind;
  if (wanted.port == 0) wanted.port = now.bind.port;
  if (wanted != now.bind) needs_restart.emplace_back("bind");
  if (settings.nodes != now.nodes) needs_restart.emplace_back("nodes");
  impl_->Use(next, std::move(secret), std::move(tls));
  return needs_restart;
}

}  // namespace sotto
