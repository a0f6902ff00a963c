// Which of the servers that a store's URL names is connected to.
//
// libpq's target_session_attrs decides where the URL has them. Where it does not, and there is a
// choice, the first server that takes writes is taken, and where none does, the first that answers:
// after a failover the list leads to the new primary. Each place has its share of the time that is
// left, so that a silent one does not take that of those behind it. The addresses of a MySQL host
// use one share together, and each gets a part of it for its TCP connection.
// The time that a server spends on answering is not charged to the others.
// Host names are resolved for each connection, as in gossip/base/host_lookup.h. Unless the
// deadline is strict, that time is not charged either.
// A rejected login does not end the search, but is the result if no server is writable.
// Threads: one call at a time. Blocking until the deadline.
#ifndef SOTTO_STORE_SQL_SERVER_LIST_H_
#define SOTTO_STORE_SQL_SERVER_LIST_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "store/sql/sql.h"
#include "store/sql/store_url.h"

namespace sotto {

struct ServerPlace {
  std::string host;     // as in the URL; empty: a Unix socket
  std::string address;  // one IP address of it
  uint16_t port = 0;
  friend bool operator==(const ServerPlace&, const ServerPlace&) = default;
};

struct PlaceDeadlines {
  SqlTime tcp;  // for the TCP connection; with PostgreSQL, it equals `login`
  SqlTime login;
};

// `attrs` as target_session_attrs: a server that does not have them is refused with DB_READ_ONLY.
using ConnectToPlace = std::function<absl::StatusOr<std::unique_ptr<SqlConnection>>(
    const ServerPlace&, std::string_view attrs, const PlaceDeadlines& until)>;

// The deadline of one handshake. Each step extends it as in round_trip.h, because the distance to
// the server is not known yet. connect_timeout and a strict deadline stay limits.
class HandshakeDeadline {
 public:
  HandshakeDeadline(const StoreUrl& url, SqlTime deadline);

  // Call it whenever the socket becomes ready.
  void OnProgress();
  const SqlTime& get() const { return deadline_; }

 private:
  SqlTime last_progress_ = SqlTime::clock::now();
  SqlTime deadline_;
  SqlTime limit_;
};

// Tells ServerList::Connect on this thread how long its Database wants to wait for host names.
// The drivers between the two take no part in that.
class LookUpScope {
 public:
  // As in LookUpLimits.
  LookUpScope(bool is_first, std::stop_token stop);
  ~LookUpScope();
  LookUpScope(const LookUpScope&) = delete;
  LookUpScope& operator=(const LookUpScope&) = delete;
};

// Makes ServerList::Connect on this thread use only this place, whether it is writable or not.
class OnePlaceScope {
 public:
  explicit OnePlaceScope(ServerPlace place);
  ~OnePlaceScope();
  OnePlaceScope(const OnePlaceScope&) = delete;
  OnePlaceScope& operator=(const OnePlaceScope&) = delete;
};

// Resolves the URL's hosts. It fails only if none of them has an address.
absl::StatusOr<std::vector<ServerPlace>> ServerPlacesOf(const StoreUrl& url, SqlTime deadline);

class ServerList {
 public:
  // Each address of a host is a place. Returns the error of the first host that failed.
  absl::StatusOr<std::unique_ptr<SqlConnection>> Connect(const StoreUrl& url, SqlTime deadline,
                                                         const ConnectToPlace& connect);
  // As SqlDriver::AvoidLastServer.
  size_t AvoidLast();

 private:
  ServerPlace last_;         // of the newest connection
  size_t alternatives_ = 0;  // 0 unless `last_` was chosen as the primary
  ServerPlace avoided_;      // the search starts after this place
};

}  // namespace sotto

#endif  // SOTTO_STORE_SQL_SERVER_LIST_H_
