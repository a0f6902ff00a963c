// Speeds up the hand-over of a database lock between hosts (decision 0072).
//
// A host that waits tells the holder's host, and repeats that every 5 s. That host answers when it
// has freed the row, and lets the waiters go first. A hint only moves a read, so a lost or false
// one is safe.
// Ownership: the RowMachine owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_HINTS_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_HINTS_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/row_values.h"
#include "sotto/time.h"

namespace sotto::lease {

struct RowHint {
  enum class Type : uint8_t { kWaiting, kFreed };

  Type type = Type::kWaiting;
  std::string member;   // the receiver of an outgoing hint, or the sender of an incoming one
  std::string name;     // of the lock
  uint64_t holder = 0;  // kWaiting: the holder ID that the waiter has read

  bool operator==(const RowHint&) const = default;
};

class RowHints {
 public:
  // Hints start at most one read in this time.
  static constexpr Duration kReadInterval = Duration::Millis(20);
  // How long a host leaves a lock that it has freed to the waiters on other hosts.
  static constexpr Duration kYieldTime = Duration::Millis(30);

  // ---- on a waiter's host ----
  // A read has shown that another member holds the lock.
  void OnHeld(const Row& row, Instant now);
  void OnFreed(const RowHint& hint);
  void OnReadSent(const std::vector<std::string>& names, Instant now);
  // When a waiter must read at the latest. Never if no hint asks for a read.
  Instant ReadBy(const std::string& name) const;

  // ---- on the holder's host ----
  // `has_ended`: this host has already freed the lease that the waiter has read.
  void OnWaiting(const RowHint& hint, bool has_ended, Instant now);
  void OnRowFreed(const std::string& name, Instant now);
  // This host's own waiters do not read before this time.
  Instant YieldsUntil(const std::string& name) const;

  void Expire(Instant now);
  std::vector<RowHint> TakeOutgoing() { return std::exchange(outgoing_, {}); }

 private:
  // Each kWaiting permits one kFreed, and so one read.
  struct Wait {
    enum class State : uint8_t { kAnnounced, kFreed, kRead };

    std::string member;
    uint64_t holder = 0;
    Instant announced;
    State state = State::kAnnounced;
  };

  std::map<std::string, Wait> waits_;
  Instant next_read_;
  // The expiry of each remote waiter, by lock and member.
  std::map<std::pair<std::string, std::string>, Instant> waiters_;
  std::map<std::string, Instant> yields_;
  std::vector<RowHint> outgoing_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_HINTS_H_
