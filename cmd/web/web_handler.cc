#include <arpa/inet.h>
#include <sys/socket.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <chrono>
#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/web/accounts.h"
#include "cmd/web/page_files.h"
#include "cmd/web/web_handler_internal.h"
#include "gossip/base/clock.h"
#include "gossip/base/url_text.h"

namespace sotto {
namespace {

// Five at once, then one in ten seconds.
constexpr RateLimit kTries{Duration::Seconds(10), 5};
constexpr size_t kAddressesMax = 4'096;
constexpr size_t kCheckingMax = 8;  // passwords that wait for their turn
constexpr char kLinkUser[] = "the link";
// Of no password: whoever tries an unknown name waits as long as for a known one.
constexpr char kNobodysHash[] = "$2b$12$KIXIDsPrPpG2D2TtQw4c5uUo5YlFkS0rGkR1m1gq0Yl3y5u0o8e7K";

// What every answer says to a browser: nothing from elsewhere, in nobody's frame.
void AddRules(HttpResponse* reply) {
  reply->headers.emplace_back("Content-Security-Policy",
                              "default-src 'none'; script-src 'self'; style-src 'self'; "
                              "img-src 'self' data:; connect-src 'self'; form-action 'self'; "
                              "frame-ancestors 'none'; base-uri 'none'");
  reply->headers.emplace_back("X-Content-Type-Options", "nosniff");
  reply->headers.emplace_back("Referrer-Policy", "no-referrer");
}

HttpResponse Page(const PageFile& file, int http_status = 200) {
  HttpResponse reply{http_status, std::string(file.content_type), std::string(file.text), {}, false,
                     {}};
  AddRules(&reply);
  return reply;
}

HttpResponse Say(int http_status, std::string_view text) {
  HttpResponse reply{
      http_status, "text/plain; charset=utf-8", absl::StrCat(std::string(text), "\n"), {}, false,
      {}};
  AddRules(&reply);
  return reply;
}

HttpResponse GoTo(const std::string& path) {
  HttpResponse reply = Say(303, "Redirecting to " + path);
  reply.headers.emplace_back("Location", path);
  return reply;
}

// One value of a form's body.
std::string FormValue(std::string_view body, std::string_view key) {
  for (const absl::string_view pair :
       absl::StrSplit(absl::string_view(body.data(), body.size()), '&')) {
    const std::string_view one(pair.data(), pair.size());
    const size_t equals = one.find('=');
    if (one.substr(0, equals) != key || equals == std::string_view::npos) continue;
    std::string value(one.substr(equals + 1));
    for (char& c : value) {
      if (c == '+') c = ' ';
    }
    return PercentDecode(value).value_or("");
  }
  return {};
}

// All that is news for one browser, as long as it may look.
class FeedStream final : public HttpStream {
 public:
  FeedStream(const NodeFeed* feed, std::function<bool()> may_look)
      : feed_(feed), may_look_(std::move(may_look)) {}
  std::string Take() override { return feed_->Since(&seen_); }
  State state() const override { return may_look_() ? State::kOpen : State::kBroken; }

 private:
  const NodeFeed* const feed_;
  const std::function<bool()> may_look_;
  uint64_t seen_ = 0;
};

}  // namespace

WebHandler::WebHandler(WebSettings settings, SecretBytes cookie_secret, std::string once,
                       bool is_secure, const NodeFeed* feed, std::shared_ptr<HttpLoop> loop)
    : settings_(std::move(settings)),
      once_(std::move(once)),
      has_link_(!once_.empty()),
      is_secure_(is_secure || settings_.behind_proxy),
      // Cookies don't know of ports: two programs on one machine must not log each other out.
      cookie_name_(absl::StrCat("sotto_", settings_.bind.port)),
      feed_(feed),
      loop_(std::move(loop)),
      hosts_({}),
      sessions_(std::move(cookie_secret), settings_.session) {}

WebHandler::~WebHandler() { checks_.join(); }

HttpResponse WebHandler::Refusal(int http_status, std::string_view code, std::string_view message) {
  return Say(http_status, absl::StrCat(std::string(code), ": ", std::string(message)));
}

void WebHandler::UseAccounts(std::map<std::string, std::string> users,
                             std::map<std::string, std::string> tokens) {
  settings_.users = std::move(users);
  settings_.tokens = std::move(tokens);
}

void WebHandler::Handle(HttpRequest request, Call call) {
  const std::string path = request.target.substr(0, request.target.find('?'));
  // A page of elsewhere could lead its own name to this machine, and read what nobody guards.
  if (IsOpen() && !hosts_.Allows(request.host)) {
    return call->Answer(Say(
        403, "Without authentication, the web UI must be opened as localhost or by IP address."));
  }
  if (request.method == "POST") {
    if (path == "/login") return LogIn(request, call);
    if (path == "/logout") return LogOut(request, call);
  }
  if (request.method != "GET") {
    HttpResponse reply = Say(405, "Method not allowed. The web UI is read-only.");
    reply.allow = "GET";
    return call->Answer(reply);
  }
  if (path == "/livez") return call->Answer(Say(200, "ok"));
  if (path == "/open") {
    const size_t mark = request.target.find("?once=");
    return OpenOnce(mark == std::string::npos ? "" : request.target.substr(mark + 6), call);
  }
  const bool is_public = path == "/login" || path == "/style.css";
  const std::optional<std::string> user = UserOf(request);
  if (!user && !is_public) {
    if (path == "/") return call->Answer(GoTo("/login"));
    return call->Answer(Say(401, "Authentication required. Log in, or send a bearer token."));
  }
  if (path == "/api/state") {
    HttpResponse reply{200, "application/json", feed_->Json(), {}, false, {}};
    AddRules(&reply);
    return call->Answer(reply);
  }
  if (path == "/api/stream" && !request.is_head) {
    if (!call->ReserveStream())
      return call->Answer(Say(503, "Too many browser tabs are connected. Close one and retry."));
    return call->Stream(std::make_shared<FeedStream>(
        feed_, [this, request] { return UserOf(request).has_value(); }));
  }
  const PageFile* const file = FindPageFile(path == "/" ? "/index.html" : path);
  return call->Answer(file == nullptr ? Say(404, "Page not found.") : Page(*file));
}

// ---- who asks -----------------------------------------------------------------------------------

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

std::optional<std::string> WebHandler::UserOf(const HttpRequest& request) const {
  if (IsOpen()) return "anybody";
  constexpr std::string_view kBearer = "Bearer ";
  if (request.authorization.starts_with(kBearer)) {
    const std::string_view token = std::string_view(request.authorization).substr(kBearer.size());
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
  if (settings_.behind_proxy && !request.forwarded_for.empty()) {
    // The last one is the proxy's own word.
    const size_t comma = request.forwarded_for.rfind(',');
    return request.forwarded_for.substr(comma == std::string::npos ? 0 : comma + 1);
  }
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  if (getpeername(call->socket(), reinterpret_cast<sockaddr*>(&address), &size) != 0) return {};
  char text[INET6_ADDRSTRLEN] = "";
  if (address.ss_family == AF_INET) {
    inet_ntop(AF_INET, &reinterpret_cast<sockaddr_in*>(&address)->sin_addr, text, sizeof text);
    return text;
  }
  // One host has as many addresses as it likes in its /64.
  in6_addr ip = reinterpret_cast<sockaddr_in6*>(&address)->sin6_addr;
  if (!IN6_IS_ADDR_V4MAPPED(&ip)) std::fill(ip.s6_addr + 8, ip.s6_addr + 16, uint8_t{0});
  inet_ntop(AF_INET6, &ip, text, sizeof text);
  return text;
}

bool WebHandler::MayTry(const std::string& address) {
  const Instant now = Instant::FromNanos(SteadyNanos());
  if (tries_.size() >= kAddressesMax) {
    std::erase_if(tries_, [&](const auto& one) {
      return one.second.Wait(now, {kTries.token, 1}) == Duration();
    });
  }
  if (tries_.size() >= kAddressesMax && !tries_.contains(address)) return false;
  return tries_[address].Take(now, kTries);
}

// ---- in and out ---------------------------------------------------------------------------------

void WebHandler::Welcome(const std::string& user, const Call& call) {
  const std::optional<std::string> proof = ProofOf(user);
  const auto cookie = sessions_.Begin(user, proof.value_or(""), UnixSeconds());
  if (!proof || !cookie.ok()) return call->Answer(Say(500, "Could not create a session."));
  HttpResponse reply = GoTo("/");
  reply.headers.emplace_back(
      "Set-Cookie",
      absl::StrCat(cookie_name_, "=", *cookie, "; Path=/; HttpOnly; SameSite=Strict",
                   is_secure_ ? "; Secure" : "", "; Max-Age=", sessions_.lifetime().count()));
  call->Answer(reply);
}

void WebHandler::OpenOnce(std::string_view word, const Call& call) {
  if (once_.empty() || !CheckToken(word, HashToken(once_))) {
    return call->Answer(Say(
        403,
        "This link is invalid or has already been used. Run `sotto dashboard` to get a new one."));
  }
  once_.clear();
  Welcome(kLinkUser, call);
}

void WebHandler::LogIn(const HttpRequest& request, const Call& call) {
  const std::string user = FormValue(request.body, "user");
  if (checking_ >= kCheckingMax || !MayTry(AddressOf(request, call))) {
    return call->Answer(Say(429, "Too many login attempts. Retry in 10 seconds."));
  }
  const auto found = settings_.users.find(user);
  const std::string hash = found == settings_.users.end() ? kNobodysHash : found->second;
  ++checking_;
  boost::asio::post(checks_, [this, user, hash, password = FormValue(request.body, "password"),
                              call = Call(call)]() mutable {
    const bool is_right = CheckPassword(password, hash) && hash != kNobodysHash;
    loop_->Post([this, user, is_right, call = std::move(call)] {
      --checking_;
      if (is_right) return Welcome(user, call);
      call->Answer(Page(*FindPageFile("/wrong.html"), 401));
    });
  });
}

void WebHandler::LogOut(const HttpRequest& request, const Call& call) {
  if (UserOf(request)) sessions_.End(CookieOf(request), UnixSeconds());
  HttpResponse reply = GoTo("/login");
  reply.headers.emplace_back("Set-Cookie", cookie_name_ + "=; Path=/; HttpOnly; Max-Age=0");
  call->Answer(reply);
}

}  // namespace sotto
