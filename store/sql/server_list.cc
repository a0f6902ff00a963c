#include "store/sql/server_list.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/base/host_lookup.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "store/sql/connect_check.h"
#include "store/sql/database.h"
#include "store/sql/round_trip.h"
#include "store/sql/sql_internal.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;
using Connection = absl::StatusOr<std::unique_ptr<SqlConnection>>;

constexpr std::chrono::seconds kHandshakeExtensionMax{20};
// A dead name server costs 5 s for each search domain.
constexpr std::chrono::seconds kLookUpExtension{20};
// The longest supported round trip fits, however many addresses a name has.
constexpr std::chrono::milliseconds kTcpShareMin{750};

thread_local LookUpLimits scoped_limits;
thread_local std::optional<ServerPlace> scoped_place;

// What is left, in equal parts for `parts` things to do.
SqlTime Share(SqlTime deadline, size_t parts) {
  const SqlTime now = Clock::now();
  return now + std::max(deadline - now, SqlTime::duration::zero()) / static_cast<int64_t>(parts);
}

absl::Status LookUpError(const StoreUrl& url, const std::string& host, const absl::Status& error) {
  if (absl::IsDeadlineExceeded(error)) {
    return internal::DbTimeout(url.display, absl::StrCat("resolving the host name ", host));
  }
  return internal::DbError(absl::StatusCode::kUnavailable,
                           absl::IsNotFound(error) ? codes::kDbHostUnknown : codes::kDbUnavailable,
                           url.display,
                           absl::StrCat("cannot resolve the host ", host, ": ", error.message()));
}

std::vector<std::string_view> WishesOf(const StoreUrl& url, size_t places) {
  if (url.session_attrs == "prefer-standby") return {"standby", "any"};
  if (!url.session_attrs.empty()) return {url.session_attrs};
  if (places > 1) return {"read-write", "any"};
  return {"any"};
}

bool IsSameHost(const ServerPlace& one, const ServerPlace& other) {
  return one.host == other.host && one.port == other.port;
}

// A MySQL server can delay its greeting for seconds, to look up the client's name. All addresses of
// a MySQL host therefore use one share of the time, and one that has connected may use all of it.
bool StartsShare(const StoreUrl& url, const std::vector<ServerPlace>& places, size_t i) {
  return i == 0 || url.dialect != SqlDialect::kMysql || !IsSameHost(places[i - 1], places[i]);
}

size_t SharesFrom(const StoreUrl& url, const std::vector<ServerPlace>& places, size_t first) {
  size_t shares = 0;
  for (size_t i = first; i < places.size(); ++i) shares += StartsShare(url, places, i) ? 1 : 0;
  return shares;
}

// The deadlines of place `i`, whose share ends at `end`.
PlaceDeadlines DeadlinesOf(const StoreUrl& url, const std::vector<ServerPlace>& places, size_t i,
                           SqlTime end) {
  size_t sharers = 1;
  while (i + sharers < places.size() && !StartsShare(url, places, i + sharers)) ++sharers;
  const SqlTime now = Clock::now();
  const SqlTime login =
      url.connect_timeout.count() > 0 ? std::min(end, now + url.connect_timeout) : end;
  return {std::min(login, std::max(Share(end, sharers), now + kTcpShareMin)), login};
}

// An address without a route must take no share of the time, and is no further server. A name's
// addresses all stay if none has a route, so that the error says why.
std::vector<std::string> RoutableAddresses(const std::vector<std::string>& addresses,
                                           uint16_t port) {
  if (addresses.size() == 1) return addresses;
  std::vector<std::string> routable;
  for (const std::string& address : addresses) {
    const std::optional<Endpoint> ip = ParseIp(address);
    if (!ip || ImmediateConnectError(Endpoint{ip->ip, port}) == 0) routable.push_back(address);
  }
  return routable.empty() ? addresses : routable;
}

}  // namespace

HandshakeDeadline::HandshakeDeadline(const StoreUrl& url, SqlTime deadline)
    : deadline_(deadline),
      limit_(url.is_deadline_strict ? deadline : deadline + kHandshakeExtensionMax) {
  if (url.connect_timeout.count() > 0)
    limit_ = std::min(limit_, last_progress_ + url.connect_timeout);
}

void HandshakeDeadline::OnProgress() {
  const SqlTime now = Clock::now();
  const auto step = now - std::exchange(last_progress_, now);
  deadline_ = std::min(limit_, SqlRoundTrip::ForReply(deadline_, step));
}

LookUpScope::LookUpScope(bool is_first, std::stop_token stop) {
  scoped_limits.is_first = is_first;
  scoped_limits.stop = std::move(stop);
}

LookUpScope::~LookUpScope() { scoped_limits = {}; }

OnePlaceScope::OnePlaceScope(ServerPlace place) { scoped_place = std::move(place); }

OnePlaceScope::~OnePlaceScope() { scoped_place.reset(); }

absl::StatusOr<std::vector<ServerPlace>> ServerPlacesOf(const StoreUrl& url, SqlTime deadline) {
  if (url.hosts.empty()) return std::vector<ServerPlace>{{"", "", url.port}};
  std::vector<std::string> names;
  for (const StoreHost& host : url.hosts) names.push_back(host.name);
  LookUpLimits limits = scoped_limits;
  limits.deadline = deadline;
  if (!url.is_deadline_strict) limits.extension = kLookUpExtension;
  const std::vector<HostAddresses> found = LookUpHosts(names, limits);
  std::vector<ServerPlace> places;
  for (size_t i = 0; i < names.size(); ++i) {
    if (!found[i].ok()) continue;
    const uint16_t port = url.hosts[i].port;
    for (const std::string& ip : RoutableAddresses(*found[i], port)) {
      places.push_back({names[i], ip, port});
    }
  }
  if (places.empty()) return LookUpError(url, names.front(), found.front().status());
  return places;
}

Connection ServerList::Connect(const StoreUrl& url, SqlTime deadline,
                               const ConnectToPlace& connect) {
  if (scoped_place) return connect(*scoped_place, "any", {deadline, deadline});
  const SqlTime asked = Clock::now();
  SOTTO_ASSIGN_OR_RETURN(std::vector<ServerPlace> places, ServerPlacesOf(url, deadline));
  if (!url.is_deadline_strict) deadline += Clock::now() - asked;
  const std::vector<std::string_view> wishes = WishesOf(url, places.size());
  if (const auto avoided = std::ranges::find(places, avoided_); avoided != places.end()) {
    std::rotate(places.begin(), avoided + 1, places.end());
  }
  const bool is_one_mysql_host =
      url.dialect == SqlDialect::kMysql && SharesFrom(url, places, 0) == 1;
  absl::Status first, rejected_login;
  for (size_t wish = 0; wish < wishes.size(); ++wish) {
    const size_t wishes_after = is_one_mysql_host ? 0 : wishes.size() - wish - 1;
    const bool wants_primary = wishes[wish] == "read-write" || wishes[wish] == "primary";
    std::vector<ServerPlace> refused;  // they answered, but not as it was wished
    SqlTime::duration reserved{};      // for the later shares
    for (size_t i = 0; i < places.size(); ++i) {
      if (StartsShare(url, places, i)) {
        reserved = deadline - Share(deadline, SharesFrom(url, places, i) + wishes_after);
      }
      const PlaceDeadlines until = DeadlinesOf(url, places, i, deadline - reserved);
      const SqlTime begun = Clock::now();
      Connection connection = connect(places[i], wishes[wish], until);
      if (connection.ok()) {
        last_ = places[i];
        alternatives_ = wants_primary ? places.size() - 1 : 0;
        return connection;
      }
      const bool has_answered = absl::IsPermissionDenied(connection.status()) ||
                                absl::IsUnauthenticated(connection.status());
      if (!url.is_deadline_strict) {
        deadline +=
            std::max(Clock::now() - (has_answered ? begun : until.login), Clock::duration::zero());
      }
      // A server often listens on only one of its host's addresses.
      const bool is_first_host = IsSameHost(places[i], places[0]);
      if (first.ok() ||
          (is_first_host && IsServerDown(first) && !IsServerDown(connection.status()))) {
        first = connection.status();
      }
      if (ErrorCode(connection.status()) == codes::kDbAuthFailed)
        rejected_login.Update(connection.status());
      if (ErrorCode(connection.status()) == codes::kDbReadOnly) refused.push_back(places[i]);
    }
    // Reading from a standby would hide that the primary rejects the login.
    if (refused.empty() || (wants_primary && !rejected_login.ok())) break;
    places = std::move(refused);
  }
  return rejected_login.ok() ? first : rejected_login;
}

size_t ServerList::AvoidLast() {
  if (alternatives_ > 0) avoided_ = last_;
  return alternatives_;
}

}  // namespace sotto
