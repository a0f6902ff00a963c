#include "store/sql/server_list.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/sql/host_lookup.h"
#include "store/sql/round_trip.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;
using Connection = absl::StatusOr<std::unique_ptr<SqlConnection>>;

constexpr std::chrono::seconds kHandshakeExtensionMax{20};

// What is left, in equal parts for `parts` things to do.
SqlTime Share(SqlTime deadline, size_t parts) {
  const SqlTime now = Clock::now();
  return now + std::max(deadline - now, SqlTime::duration::zero()) / static_cast<int64_t>(parts);
}

// A name that has no address does not keep us from the others.
absl::StatusOr<std::vector<ServerPlace>> PlacesOf(const StoreUrl& url, bool each_address,
                                                  SqlTime deadline) {
  if (url.hosts.empty()) return std::vector<ServerPlace>{{"", "", url.port}};
  std::vector<ServerPlace> places;
  absl::Status first;
  // Among several, somebody has to be connected to as well.
  const size_t parts = url.hosts.size() > 1 ? url.hosts.size() + 1 : 1;
  for (size_t i = 0; i < url.hosts.size(); ++i) {
    const StoreHost& host = url.hosts[i];
    const auto addresses = LookUpHost(host.name, url.display, Share(deadline, parts - i));
    if (!addresses.ok()) {
      if (first.ok()) first = addresses.status();
      continue;
    }
    for (const std::string& address : *addresses) {
      places.push_back({host.name, each_address ? address : "", host.port});
      if (!each_address) break;
    }
  }
  if (places.empty()) return first;
  return places;
}

std::vector<std::string_view> WishesOf(const StoreUrl& url, size_t places) {
  if (url.session_attrs == "prefer-standby") return {"standby", "any"};
  if (!url.session_attrs.empty()) return {url.session_attrs};
  if (places > 1) return {"read-write", "any"};
  return {"any"};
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

Connection ServerList::Connect(const StoreUrl& url, bool each_address, SqlTime deadline,
                               const ConnectToPlace& connect) {
  SOTTO_ASSIGN_OR_RETURN(std::vector<ServerPlace> places, PlacesOf(url, each_address, deadline));
  const std::vector<std::string_view> wishes = WishesOf(url, places.size());
  if (const auto avoided = std::ranges::find(places, avoided_); avoided != places.end()) {
    std::rotate(places.begin(), avoided + 1, places.end());
  }
  absl::Status first, rejected_login;
  for (size_t wish = 0; wish < wishes.size(); ++wish) {
    const size_t wishes_after = wishes.size() - wish - 1;
    const bool wants_primary = wishes[wish] == "read-write" || wishes[wish] == "primary";
    std::vector<ServerPlace> refused;  // they answered, but not as it was wished
    for (size_t i = 0; i < places.size(); ++i) {
      SqlTime until = Share(deadline, places.size() - i + wishes_after);
      if (url.connect_timeout.count() > 0) {
        until = std::min(until, Clock::now() + url.connect_timeout);
      }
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
            std::max(Clock::now() - (has_answered ? begun : until), Clock::duration::zero());
      }
      if (first.ok()) first = connection.status();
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
