// The leases of one host, granted by a database, as a pure state machine (decision 0072).
//
//   machine.At(now).Acquire(…);                  // or another input
//   RowMachine::Output output = machine.Run();   // run the request, and call again at `wake`
//
// One request is open at a time. Renewals go first, and one read serves all waiters. As with
// voters, a Grant contains everything that a renewal needs.
// Threads: none. Errors: outcomes in the results.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_MACHINE_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_MACHINE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/protocol/lease/row_hints.h"
#include "gossip/protocol/lease/row_observer.h"
#include "gossip/protocol/lease/row_values.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/rng.h"
#include "sotto/group_rule.h"
#include "sotto/time.h"

namespace sotto::lease {

class RowMachine {
 public:
  struct Output {
    std::optional<RowRequest> request;  // run it once, then call OnReply
    std::vector<Result> results;
    std::vector<HolderChange> changes;  // that this host has written
    std::vector<RowHint> hints;         // send each as a datagram
    Instant wake;
  };

  // `seed` must differ at each start. `floor` is the highest token that voters may have granted.
  RowMachine(std::string self, uint64_t floor, uint64_t seed)
      : self_(std::move(self)), rng_(seed), observer_(floor) {}

  // Sets the time for the next inputs. It must not go back.
  RowMachine& At(Instant now);
  // These five work like the methods of Holder.
  void Acquire(uint64_t operation, const std::string& name, Duration ttl, Duration wait);
  void AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl);
  void Renew(uint64_t operation, const Grant& grant);
  void Release(uint64_t operation, const Grant& grant);
  void Drop(uint64_t operation);
  void ListLeases(uint64_t operation) { listings_.push_back(operation); }
  // A lease that this host's rule forbids is neither acquired nor renewed.
  void set_own_rule(std::optional<GroupRule> rule) { own_rule_ = std::move(rule); }
  // The time must have been read after the reply arrived.
  void OnReply(RowReply reply);
  // No question to the URL's other servers is open, so a grant that waited for them can read again.
  void OnServersAnswered();
  void OnHint(const RowHint& hint);
  Output Run();

  // Why this host cannot get a lock. Empty if it can.
  std::string Problem() const;
  // Whether that problem is only the gate's timed wait, which ends by itself.
  bool IsPlannedWait() const;
  // That problem, if it is the error of a failed request. Otherwise empty.
  std::string DatabaseError() const;
  // As the last reads showed them. Empty while the database fails.
  std::vector<HeldLease> HeldLeases() const;
  bool is_releasing() const;
  const RowObserver& observer() const { return observer_; }

 private:
  enum class Goal : uint8_t { kAcquire, kRenew, kRelease };
  // A grant turns kAcquire into kRenew, and a loss turns it back. kRelease is final.
  struct Session {
    uint64_t operation = 0;
    Goal goal = Goal::kAcquire;
    // kAcquire: the name and the TTL. While `write` is set, also the proposed holder and token.
    // kRenew: the lease, which is valid until its deadline. kRelease: the lease that has ended.
    Grant grant{};
    bool auto_renews = false;  // it reports each result, and runs until Drop
    Instant give_up{};         // from then on, `refusal` ends the session; Never with `auto_renews`
    Instant due{};             // of the next statement
    // kAcquire: the grant, once a read has shown the lock free. kRenew: the next renewal, unless
    // the last one did not apply. kRelease: always set. Unset: the next statement is a read.
    std::optional<RowWrite> write{};
    std::optional<Result> refusal{};  // why the last attempt failed; unset with `auto_renews`
    int misses = 0;                   // consecutive writes whose condition did not hold
    uint64_t missed_version = 0;      // kAcquire: the version that the last such write expected
    bool awaits_servers = false;      // kAcquire: only the other servers' answers are missing
    bool is_done = false;             // it has reported its last result, and OnTime removes it
  };
  struct OpenRequest {
    RowRequest request;
    Instant sent;
    std::vector<uint64_t> sessions;
    std::vector<uint64_t> listings;
  };

  Session* Add(Session session);
  bool IsForbidden(const Session& session) const;
  RowWrite RenewalOf(const Grant& grant) const;
  void Report(Session& session, Result result, bool is_last);
  void Refuse(Session& session, Result result, Instant retry);
  bool LoseIfLate(Session& session);
  void ApplyHints(Session& session) const;
  bool IsYielding(const Session& session) const;
  std::string Outage() const;

  void OnTime();
  std::optional<RowRequest> NextRequest();
  RowRequest Send(RowWrite write, std::vector<uint64_t> sessions);
  Instant NextWake() const;

  void OnFailure(const OpenRequest& failed);
  void OnWaiterRead(Session& session, Instant asked);
  void RefuseAfterMisses(Session& session, const Row& row);
  void OnHolderRead(Session& session);
  void OnScan(const OpenRequest& scan);
  void NoteWritten(const RowWrite& write);
  void OnWritten(Session& session, const Row& row, Instant sent);

  const std::string self_;
  Rng rng_;
  RowObserver observer_;
  RowHints hints_;
  Instant now_;
  std::optional<GroupRule> own_rule_;
  std::map<uint64_t, Session> sessions_;
  uint64_t last_session_ = 0;
  std::vector<uint64_t> listings_;
  std::deque<RowWrite> upkeep_;
  std::optional<OpenRequest> open_;
  Instant next_poll_;
  Instant next_scan_;
  // The holder IDs that this host has given up, until their leases would have expired.
  std::map<uint64_t, Instant> released_;
  std::string error_;        // of the last request
  bool is_failing_ = false;  // that error was slow or repeated, so callers get it
  // Writes can fail while reads work, as on a full disk.
  int failed_writes_ = 0;  // consecutive ones, up to 2
  std::string write_error_;
  Instant write_failed_at_;
  Output output_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_ROW_MACHINE_H_
