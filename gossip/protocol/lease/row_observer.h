// What one node has seen of the lease rows, and what follows from it: when a lock may be taken,
// with which token, and which rows need upkeep. Decision 0072 has the safety argument.
//
// Ownership: the RowMachine owns it. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_OBSERVER_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_OBSERVER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/lease/row_values.h"
#include "gossip/protocol/lease/values.h"
#include "sotto/time.h"

namespace sotto::lease {

class RowObserver {
 public:
  // `floor` is the highest token that this node knows from voters.
  explicit RowObserver(uint64_t floor) : own_floor_(floor) {}

  // `now` must not be earlier than the arrival of the reply.
  void OnRead(const RowRead& read, RowSnapshot snapshot, Instant now);
  // For a lock's row that this node has written.
  void OnRow(const Row& row, Instant now);
  // A caller has asked for a lease with this TTL.
  void OnWaiter(Duration ttl);

  // Whether the database grants locks.
  bool is_open() const { return is_open_; }
  // The server row exists, but voters may have taken over since it was written.
  bool is_abandoned() const { return !is_open_ && last_.server.version != 0; }
  // Whether this node may insert a row or take a lock.
  bool may_grant() const { return is_open_ && !last_.lacks_key && !has_second_server(); }
  // Why the database grants no lock. Empty if it does, or before the first read.
  std::string DescribeGate(Instant now) const;
  // Whether only the gate's timed wait is left, and it has not overrun by two minutes.
  bool IsGateOpening(Instant now) const;
  // Why the wait after a restart or a restore does not end. Empty until it overruns by two minutes.
  std::string DescribeOverrun() const;
  const RowSnapshot& last() const { return last_; }

  Row RowOf(const std::string& name) const;
  // The time by which all leases have expired, if the row does not change. `ttl` is the caller's.
  // `is_released`: this node knows that the row's holder has stopped.
  Instant FreeFrom(const std::string& name, Duration ttl, bool is_released) const;
  uint64_t NextToken(const std::string& name) const;
  // Only a hint, because it uses the database's clock.
  bool IsOverdue(const Row& row) const;
  GrantInfo InfoOf(const Row& row, Instant now) const;
  std::vector<HeldLease> HeldLeases() const;

  // Replaces a row of the last read, unless the database has changed since.
  RowWrite Replace(const Row& old, Row row) const;
  RowWrite Free(Row row) const;
  // Call these two after a scan. Purge deletes old free rows, and leaves the stamp as it is.
  std::optional<RowWrite> Purge() const;
  // The write that the server row or the floor needs. It changes the stamp.
  std::optional<RowWrite> Upkeep(Instant asked) const;

 private:
  struct Seen {
    Row row;
    Instant since;  // when this node first saw this version
    Instant last_seen;
    uint64_t highest = 0;
    bool has_expired = false;  // at `last_seen`; only for display
  };
  // A series of doubts, each of which began before the wait for the previous one had ended.
  struct Wait {
    Instant since;
    Duration ttl;  // the longest one that a caller has asked for
  };

  bool has_second_server() const { return !last_.conflicting_servers.empty(); }
  void JudgeServerRow(const RowSnapshot& snapshot, Instant now);
  void TrackWait(Instant now);
  bool IsDueForDeletion(const Row& row) const;
  uint64_t NextFloor() const;

  const uint64_t own_floor_;
  RowSnapshot last_;
  Instant last_read_{};  // when `last_` arrived
  std::map<std::string, Seen> seen_;
  bool is_open_ = false;
  // Until then, the members that this node meets may have been running before it started.
  Instant newcomer_until_ = Instant::Never();
  uint64_t abandoned_version_ = 0;  // of a server row that counts as missing
  bool is_settled_ = false;         // every valid lease has its row
  // A lease from before this moment may be missing from the rows.
  std::optional<Instant> doubt_since_;
  std::optional<Wait> wait_;
  std::vector<std::string> awaited_;
  std::optional<Instant> gate_checked_;
  Instant gate_clear_since_;  // from then on, the checks have found no awaited member
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_OBSERVER_H_
