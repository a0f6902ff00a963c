// The values of leases that a database grants (decision 0072): rows, statements and replies.
//
// Plain data. A time in milliseconds is on the database's clock, and never decides an expiry.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_VALUES_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_VALUES_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "sotto/time.h"

namespace sotto::lease {

// A free row is deleted once its token is this far behind the database's clock.
inline constexpr Duration kFreeRowLifetime = Duration::Hours(24);
// Each node reads the server row and all held rows this often.
inline constexpr Duration kRowScanInterval = Duration::Seconds(5);

// How old a standby's answer may be at a grant. A node on a promoted standby waits one TTL before
// its first grant, and the margin leaves time for this node's write. An answer that arrived within
// the last second counts as new.
constexpr Duration ServerAnswerLifetime(Duration ttl) {
  return std::max(ttl - Duration::Seconds(2), Duration());
}

struct Row {
  enum class Type : uint8_t {
    kLock,
    kServer,  // its existence allows grants
    kFloor,   // its token is at least that of every deleted row, and of the former voters
  };
  Type type = Type::kLock;
  uint64_t version = 0;  // random, and new for each write; 0: the row does not exist
  std::string name{};    // of the lock; in the server row, the epoch that needs no wait
  uint64_t holder = 0;   // 0: free
  std::string member{};
  uint64_t token = 0;
  Duration ttl{};
  int64_t acquired_ms = 0;
  int64_t written_ms = 0;  // the database sets it
};

// Asks for the server row, the floor row and these locks.
struct RowRead {
  std::vector<std::string> names{};
  bool is_scan = false;         // also all held rows, and the free ones that are due for deletion
  bool checks_members = false;  // fill in RowSnapshot::awaited
  // Ask the URL's other servers again if their answers are older. A scan always asks them.
  Duration server_answer_age_max = Duration::Max();
};

// One conditional statement. It applies only on a writable server, to this cluster's rows, and
// while the cluster has not moved to another database. One that needs `stamp` also needs the
// table's primary key.
struct RowWrite {
  enum class Condition : uint8_t {
    kUnchanged,  // the row still has the version `expected`, and the database still has `stamp`
    kRenewal,    // the server row exists, and the row has this holder or a lower token
    kHolder,     // the row has the holder `expected`
    kPurge,      // deletes the rows of `purged` that are free, up to this token; needs `stamp`
  };
  Condition condition = Condition::kUnchanged;
  Row row{};
  uint64_t expected = 0;
  std::string stamp{};
  std::vector<std::string> purged{};  // names of locks
};

using RowRequest = std::variant<RowRead, RowWrite>;

// One moment of a writable server.
struct RowSnapshot {
  std::string epoch{};  // changes with the server process and with the table
  std::string stamp{};  // changes with the epoch, the server row and the floor row
  int64_t now_ms = 0;
  Row server{};
  Row floor{};
  std::map<std::string, Row> locks{};
  // The members that are not known to take their locks from this database.
  std::optional<std::vector<std::string>> awaited{};
  bool may_have_voters = false;  // this node has a voter list, or a live member lacks the setting
  bool has_peers = false;        // this node sees another live member
  bool lacks_key = false;        // the table has no primary key, so it could get a row twice
  // The URL's writable servers, if one of them is not this server. Otherwise empty.
  std::vector<std::string> conflicting_servers{};
  Duration server_answer_age{};  // of the oldest answer that `conflicting_servers` relies on
};

struct RowReply {
  std::string error{};  // not empty: a write may have applied, or may still apply
  bool is_applied = false;
  RowSnapshot snapshot{};
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_VALUES_H_
