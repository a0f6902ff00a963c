#include <algorithm>
#include <boost/asio/post.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <functional>
#include <iostream>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "cmd/web/accounts.h"
#include "cmd/web/feed/feed_reader.h"
#include "cmd/web/page_files.h"
#include "cmd/web/peer_user.h"
#include "cmd/web/web_handler_internal.h"
#include "gossip/base/clock.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/url_text.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr size_t kLoginsMax = 32;  // logins waiting for their password check
constexpr size_t kMemberLookupsMax = 16;
constexpr size_t kMemberNameMax = 255;
constexpr char kLinkUser[] = "the link";

// Has the security headers, which forbid content from other origins and framing.
HttpResponse WebReply(int http_status, std::string_view content_type, std::string body) {
  HttpResponse reply{http_status, std::string(content_type), std::move(body)};
  reply.headers = {{"Content-Security-Policy",
                    "default-src 'none'; script-src 'self'; style-src 'self'; "
                    "img-src 'self' data:; connect-src 'self'; form-action 'self'; "
                    "frame-ancestors 'none'; base-uri 'none'"},
                   {"X-Content-Type-Options", "nosniff"},
                   // With "no-referrer", browsers would send "Origin: null" for the login form.
                   {"Referrer-Policy", "same-origin"}};
  if (http_status == 401) reply.headers.emplace_back("WWW-Authenticate", "Bearer realm=\"sotto\"");
  return reply;
}

HttpResponse Page(const PageFile& file, int http_status = 200) {
  return WebReply(http_status, file.content_type, std::string(file.text));
}

HttpResponse Say(int http_status, std::string_view text) {
  return WebReply(http_status, "text/plain; charset=utf-8", std::string(text) + "\n");
}

HttpResponse JsonReply(std::string json) {
  return WebReply(200, "application/json", std::move(json));
}

// `path` is relative, like all links of the page, so that a proxy can serve it under any prefix.
HttpResponse GoTo(const std::string& path) {
  HttpResponse reply = Say(303, "Redirecting to " + path);
  reply.headers.emplace_back("Location", path);
  return reply;
}

std::string EscapeHtml(const std::string& text) {
  return absl::StrReplaceAll(text, {{"&", "&amp;"}, {"<", "&lt;"}, {"\"", "&quot;"}});
}

HttpResponse DenialPage(const AccessDenial& denial) {
  HttpResponse reply = Page(*FindPageFile("/denied.html"), 403);
  reply.body = absl::StrReplaceAll(reply.body, {{"<!-- REASON -->", EscapeHtml(denial.reason)},
                                                {"<!-- ADVICE -->", EscapeHtml(denial.advice)},
                                                {"<!-- COMMAND -->", EscapeHtml(denial.command)}});
  return reply;
}

HttpResponse LoginForm(int http_status, const std::string& message, const std::string& user) {
  HttpResponse reply = Page(*FindPageFile("/login.html"), http_status);
  reply.body = absl::StrReplaceAll(
      reply.body, {{"<!-- MESSAGE -->", EscapeHtml(message)}, {"<!-- USER -->", EscapeHtml(user)}});
  return reply;
}

// Tells a browser without a session to run `sotto dashboard`.
HttpResponse NewLinkPage(int http_status) { return Page(*FindPageFile("/link.html"), http_status); }

HttpResponse TooManyLogins(const std::string& user) {
  HttpResponse reply = LoginForm(429, "Too many login attempts. Retry in 10 seconds.", user);
  reply.headers.emplace_back("Retry-After", "10");
  return reply;
}

// Whether a browser sent the request for a page of another site. Programs send neither header.
bool IsCrossOrigin(const HttpRequest& request) {
  if (!request.fetch_site.empty()) {
    return request.fetch_site != "same-origin" && request.fetch_site != "none";
  }
  if (request.origin.empty()) return false;
  const size_t scheme = request.origin.find("://");
  if (scheme == std::string::npos) return true;
  const std::string origin = request.origin.substr(scheme + 3);
  // A proxy may have removed the port from Host.
  return !absl::EqualsIgnoreCase(origin, request.host) &&
         !absl::StartsWithIgnoreCase(origin, request.host + ":");
}

void Warn(const std::string& consequence, const absl::Status& status) {
  std::cerr << absl::StrCat("warning: ", consequence, ": ", status.message(),
                            ". Set logout_file in web.toml to a path that sotto-web can write.\n");
}

Logouts LoadLogouts(const WebSettings& settings) {
  Logouts logouts;
  if (settings.logout_file.empty()) return logouts;
  const absl::Status status = logouts.Load(settings.logout_file, UnixSeconds());
  if (!status.ok() && settings.has_accounts())
    Warn("sessions that were logged out before this start are valid again", status);
  return logouts;
}

// One value of a form's body or of a URL's query.
std::string FormValue(std::string_view body, std::string_view key) {
  for (const absl::string_view pair :
       absl::StrSplit(absl::string_view(body.data(), body.size()), '&')) {
    const std::string_view one(pair.data(), pair.size());
    const size_t equals = one.find('=');
    if (one.substr(0, equals) != key || equals == std::string_view::npos) continue;
    std::string value(one.substr(equals + 1));
    std::ranges::replace(value, '+', ' ');
    return PercentDecode(value).value_or("");
  }
  return {};
}

// Returns nothing if a parameter is invalid.
std::optional<EventFilter> EventFilterOf(std::string_view query) {
  EventFilter filter{.severity = FormValue(query, "severity"),
                     .type = FormValue(query, "type"),
                     .member = FormValue(query, "member"),
                     .text = FormValue(query, "q")};
  const std::string before = FormValue(query, "before"), limit = FormValue(query, "limit");
  if (!before.empty() && !absl::SimpleAtoi(before, &filter.before)) return std::nullopt;
  if (!limit.empty() && !absl::SimpleAtoi(limit, &filter.limit)) return std::nullopt;
  const std::set<std::string> severities{"", "info", "warning", "critical"};
  const std::set<std::string> types{"", "membership", "node", "service", "security", "user"};
  if (!severities.contains(filter.severity) || !types.contains(filter.type)) return std::nullopt;
  return filter;
}

// The updates for one client. The stream ends when the client is no longer authorized.
class FeedStream final : public HttpStream {
 public:
  FeedStream(FeedReader reader, std::function<bool()> is_authorized)
      : reader_(std::move(reader)), is_authorized_(std::move(is_authorized)) {}
  std::string Take() override { return reader_.Take(); }
  State state() const override { return is_authorized_() ? State::kOpen : State::kBroken; }

 private:
  FeedReader reader_;
  const std::function<bool()> is_authorized_;
};

}  // namespace

WebHandler::WebHandler(WebSettings settings, SecretBytes cookie_secret, LoginLinks links,
                       const NodeFeed* feed, SocketReaders* readers, std::shared_ptr<HttpLoop> loop)
    : settings_(std::move(settings)),
      links_(std::move(links)),
      has_link_(!links_.printed.empty()),
      // Cookies ignore ports. The suffix keeps two servers on one host from sharing a cookie.
      cookie_name_(absl::StrCat("sotto_", settings_.bind.port)),
      feed_(feed),
      readers_(readers),
      loop_(std::move(loop)),
      hosts_({}),
      sessions_(std::move(cookie_secret), settings_.session, LoadLogouts(settings_)) {}

WebHandler::~WebHandler() {
  member_worker_.stop();
  member_worker_.join();
  worker_.join();
}

HttpResponse WebHandler::Refusal(int http_status, std::string_view code, std::string_view message) {
  return Say(http_status, absl::StrCat(std::string(code), ": ", std::string(message)));
}

void WebHandler::Configure(WebSettings settings, SecretBytes cookie_secret) {
  settings_ = std::move(settings);
  sessions_.Configure(std::move(cookie_secret), settings_.session);
}

void WebHandler::Handle(HttpRequest request, Call call) {
  const std::string path = request.target.substr(0, request.target.find('?'));
  // Without a login, another site could read the data through DNS rebinding.
  if (!HasLogin() && !hosts_.Allows(request.host)) {
    return call->Answer(Say(
        403, "Without authentication, the web UI must be opened as localhost or by IP address."));
  }
  const bool is_form = path == "/login" || path == "/logout";
  if (request.method == "POST" && is_form) {
    if (IsCrossOrigin(request)) {
      return call->Answer(Say(403,
                              "The form was sent from another site. Use the web UI's own page. A "
                              "reverse proxy must pass on the Host header."));
    }
    return path == "/login" ? LogIn(request, call) : LogOut(request, call);
  }
  if (request.method != "GET" || path == "/logout") {
    HttpResponse reply = Say(405, "Method not allowed. The web UI is read-only.");
    reply.allow = path == "/logout" ? "POST" : is_form ? "GET, HEAD, POST" : "GET, HEAD";
    return call->Answer(reply);
  }
  if (path == "/livez") return call->Answer(Say(200, "ok"));
  if (path == "/open") {
    const size_t mark = request.target.find("?once=");
    return OpenOnce(mark == std::string::npos ? "" : request.target.substr(mark + 6), call);
  }
  if (path == "/login" && HasLogin()) return call->Answer(LoginPage());
  const bool is_public = path == "/login.js" || path == "/style.css" || path == "/logo.svg";
  const Peer peer = PeerOf(call);
  const std::optional<std::string> user = UserOf(request, peer);
  if (!user && !is_public) return call->Answer(Unauthorized(path, peer));
  if (path == "/login") return call->Answer(GoTo("./"));
  if (path.starts_with("/api/")) return ServeApi(request, *user, call);
  const PageFile* const file = FindPageFile(path == "/" ? "/index.html" : path);
  return call->Answer(file == nullptr ? Say(404, "Page not found.") : Page(*file));
}

// ---- data ---------------------------------------------------------------------------------------

void WebHandler::ServeApi(const HttpRequest& request, const std::string& user, const Call& call) {
  const size_t mark = request.target.find('?');
  const std::string path = request.target.substr(0, mark);
  const std::string query = mark == std::string::npos ? "" : request.target.substr(mark + 1);
  const std::string member = FormValue(query, "member");
  if (path == "/api/stream") return ServeStream(request, query, call);
  if (path == "/api/member") return ServeMember(member, call);
  if (path == "/api/state") return call->Answer(JsonReply(feed_->Json()));
  if (path == "/api/history") return call->Answer(JsonReply(feed_->charts().Json(member)));
  if (path == "/api/timeline") return call->Answer(JsonReply(feed_->events().TimelineJson(member)));
  if (path == "/api/session") {
    boost::json::object session{{"user", nullptr}, {"is_dashboard", has_link_}};
    if (settings_.has_accounts()) session["user"] = user;
    return call->Answer(JsonReply(boost::json::serialize(session)));
  }
  if (path != "/api/events") return call->Answer(Say(404, "Page not found."));
  const std::optional<EventFilter> filter = EventFilterOf(query);
  call->Answer(
      filter
          ? JsonReply(feed_->events().PageJson(*filter))
          : Say(400,
                "Invalid filter. before and limit are numbers, severity is info, "
                "warning or critical, and type is membership, node, service, security or user."));
}

void WebHandler::ServeStream(const HttpRequest& request, const std::string& query,
                             const Call& call) {
  if (request.is_head) return call->Answer({200, "text/event-stream", "", {}, false, {}});
  if (!call->ReserveStream()) {
    return call->Answer(Say(503, "Too many browser tabs are connected. Close one and retry."));
  }
  std::set<std::string> parts = absl::StrSplit(FormValue(query, "parts"), ',', absl::SkipEmpty());
  FeedReader reader(feed_, std::move(parts), FormValue(query, "background") == "1");
  call->Stream(std::make_shared<FeedStream>(
      std::move(reader),
      [this, request, peer = PeerOf(call)] { return UserOf(request, peer).has_value(); }));
}

void WebHandler::ServeMember(const std::string& name, const Call& call) {
  if (name.empty() || name.size() > kMemberNameMax) {
    return call->Answer(Say(400, "The parameter member must be the name of a member."));
  }
  if (!member_calls_.contains(name) && member_calls_.size() >= kMemberLookupsMax) {
    return call->Answer(Say(503, "Too many requests are waiting for the node. Retry in a moment."));
  }
  member_calls_[name].push_back(call);
  if (member_calls_[name].size() > 1) return;
  boost::asio::post(member_worker_, [this, name] {
    loop_->Post([this, name, reply = JsonReply(feed_->FetchMemberJson(name))] {
      const auto waiting = member_calls_.extract(name);
      for (const Call& one : waiting.mapped()) one->Answer(reply);
    });
  });
}

// ---- authentication -----------------------------------------------------------------------------

std::optional<std::string> WebHandler::ProofOf(std::string_view user) const {
  if (has_link_ && user == kLinkUser) return std::string(kLinkUser);
  const auto found = settings_.users.find(std::string(user));
  if (found == settings_.users.end()) return std::nullopt;
  return found->second;
}

std::string WebHandler::CookieOf(const HttpRequest& request) const {
  for (absl::string_view one : absl::StrSplit(request.cookie, ';')) {
    while (!one.empty() && one.front() == ' ') one.remove_prefix(1);
    const size_t equals = one.find('=');
    if (equals == absl::string_view::npos || one.substr(0, equals) != cookie_name_) continue;
    return std::string(one.substr(equals + 1));
  }
  return {};
}

WebHandler::Peer WebHandler::PeerOf(const Call& call) const {
  if (settings_.has_accounts()) return absl::NotFoundError("the web UI has accounts");
  return PeerUser(call->socket());
}

HttpResponse WebHandler::LoginPage() const {
  if (has_link_) return NewLinkPage(200);
  if (!settings_.users.empty()) return LoginForm(200, "", "");
  return LoginForm(200, "No user can log in yet. Run sotto mkpasswd, and add its line to web.toml.",
                   "");
}

HttpResponse WebHandler::Unauthorized(const std::string& path, const Peer& peer) const {
  if (HasLogin()) {
    if (path == "/") return GoTo("login");
    if (has_link_) return Say(401, "Authentication required. Run `sotto dashboard` for a link.");
    return Say(401, "Authentication required. Log in, or send a bearer token.");
  }
  const std::optional<AccessDenial> denial = readers_->Check(peer);
  if (!denial) return Say(503, "The permissions have just changed. Retry.");
  if (path == "/" || path == "/login") return DenialPage(*denial);
  return Say(403, absl::StrCat(denial->reason, " ", denial->advice, " ", denial->command));
}

std::optional<std::string> WebHandler::UserOf(const HttpRequest& request, const Peer& peer) const {
  if (!HasLogin()) {
    if (!settings_.open && readers_->Check(peer).has_value()) return std::nullopt;
    return "a local user";
  }
  // A browser sends the cookie to every port of this host, including those of other local users.
  if (link_user_ && (!peer.ok() || *peer != *link_user_)) return std::nullopt;
  if (absl::StartsWithIgnoreCase(request.authorization, "Bearer ")) {
    std::string token = request.authorization.substr(request.authorization.find(' '));
    absl::StripAsciiWhitespace(&token);
    for (const auto& [name, hash] : settings_.tokens) {
      if (CheckToken(token, hash)) return name;
    }
    return std::nullopt;
  }
  const std::string cookie = CookieOf(request);
  const std::optional<Sessions::Session> claim = Sessions::Read(cookie);
  if (!claim) return std::nullopt;
  const std::optional<std::string> proof = ProofOf(claim->user);
  if (!proof || !sessions_.Check(cookie, *proof, UnixSeconds())) return std::nullopt;
  return claim->user;
}

std::string WebHandler::AddressOf(const HttpRequest& request, const Call& call) const {
  if (settings_.behind_proxy) {
    if (auto client = LoginLimit::ClientOf(request.forwarded_for)) return *std::move(client);
  }
  const std::optional<Endpoint> peer = PeerEndpoint(call->socket());
  return peer ? LoginLimit::ClientOf(IpText(*peer)).value_or("") : "";
}

// ---- login and logout ---------------------------------------------------------------------------

void WebHandler::Welcome(const std::string& user, const Call& call) {
  const std::optional<std::string> proof = ProofOf(user);
  const auto cookie = sessions_.Begin(user, proof.value_or(""), UnixSeconds());
  if (!proof || !cookie.ok()) return call->Answer(Say(500, "Could not create a session."));
  HttpResponse reply = GoTo("./");
  const bool is_secure = settings_.behind_proxy || !settings_.certificate.empty();
  // Without Path, the cookie applies to the prefix under which the browser sees the page.
  reply.headers.emplace_back(
      "Set-Cookie",
      absl::StrCat(cookie_name_, "=", *cookie, "; HttpOnly; SameSite=Strict",
                   is_secure ? "; Secure" : "", "; Max-Age=", sessions_.lifetime().count()));
  call->Answer(reply);
}

void WebHandler::OpenOnce(std::string_view word, const Call& call) {
  const auto matches = [word](const std::string& token) {
    return !token.empty() && CheckToken(word, HashToken(token));
  };
  const bool is_for_browser = matches(links_.for_browser);
  if (!is_for_browser && !matches(links_.printed)) return call->Answer(NewLinkPage(403));
  const Peer peer = PeerOf(call);
  const bool is_browser_user = peer.ok() && *peer == links_.browser_user;
  if (is_for_browser && !is_browser_user && readers_->Check(peer).has_value()) {
    return call->Answer(Say(403,
                            "This link works only for the user who ran `sotto dashboard`. Open the "
                            "link that the command printed."));
  }
  links_ = {};
  if (peer.ok()) link_user_ = *peer;
  Welcome(kLinkUser, call);
}

void WebHandler::LogIn(const HttpRequest& request, const Call& call) {
  if (has_link_) return call->Answer(NewLinkPage(401));
  std::string client = AddressOf(request, call);
  std::string user = FormValue(request.body, "user");
  if (logins_.size() >= kLoginsMax || !limit_.MayTry(client, SteadyNow())) {
    return call->Answer(TooManyLogins(user));
  }
  logins_.push_back(
      {std::move(user), FormValue(request.body, "password"), std::move(client), call});
  if (logins_.size() == 1) CheckNextLogin();
}

void WebHandler::CheckNextLogin() {
  while (!logins_.empty() && !limit_.MayTry(logins_.front().client, SteadyNow())) {
    logins_.front().call->Answer(TooManyLogins(logins_.front().user));
    logins_.pop_front();
  }
  if (logins_.empty()) return;
  const auto found = settings_.users.find(logins_.front().user);
  const std::string hash = found == settings_.users.end() ? "" : found->second;
  int cost = 0;
  for (const auto& [name, one] : settings_.users) cost = std::max(cost, BcryptCost(one));
  boost::asio::post(worker_, [this, hash, cost, password = std::move(logins_.front().password)] {
    const bool is_right = CheckLogin(password, hash, cost);
    loop_->Post([this, hash, is_right] {
      const Login login = std::move(logins_.front());
      logins_.pop_front();
      // A reload may have changed the password meanwhile.
      if (is_right && ProofOf(login.user) == hash) {
        Welcome(login.user, login.call);
      } else {
        limit_.CountFailure(login.client, SteadyNow());
        login.call->Answer(LoginForm(401, "Incorrect user name or password.", login.user));
      }
      CheckNextLogin();
    });
  });
}

void WebHandler::LogOut(const HttpRequest& request, const Call& call) {
  HttpResponse reply = GoTo("login");
  reply.headers.emplace_back("Set-Cookie", cookie_name_ + "=; HttpOnly; Max-Age=0");
  const std::string cookie = CookieOf(request);
  HttpRequest by_cookie;
  by_cookie.cookie = request.cookie;
  if (!HasLogin() || !UserOf(by_cookie, PeerOf(call))) return call->Answer(reply);
  sessions_.End(cookie, UnixSeconds());
  if (settings_.logout_file.empty()) return call->Answer(reply);
  boost::asio::post(
      worker_, [this, cookie, reply, path = settings_.logout_file, call = Call(call)]() mutable {
        const absl::Status status = Logouts::Append(path, Sessions::ClaimOf(cookie), UnixSeconds());
        if (!status.ok()) Warn("a logout lasts only until sotto-web restarts", status);
        loop_->Post([reply, call = std::move(call)] { call->Answer(reply); });
      });
}

}  // namespace sotto
