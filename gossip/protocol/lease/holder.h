// Acquires, renews and releases leases for this host. It stores nothing: a Grant has all that a
// renewal needs, so a holder outside the process can keep its lease while the process restarts.
//
// Ownership: the Machine owns it. Threads: none. Errors: outcomes in Context::results.
#ifndef SOTTO_GOSSIP_PROTOCOL_LEASE_HOLDER_H_
#define SOTTO_GOSSIP_PROTOCOL_LEASE_HOLDER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "gossip/protocol/lease/late_renewals.h"
#include "gossip/protocol/lease/round.h"
#include "gossip/protocol/lease/token_clock.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/protocol/lease/voter.h"
#include "sotto/time.h"

namespace sotto::lease {

class Holder {
 public:
  Holder(Context& ctx, const TokenClock& clock, const Voter& voter)
      : ctx_(ctx), clock_(clock), voter_(voter) {}

  // These three have one result each. `wait` is how long Acquire retries after its first attempt.
  void Acquire(uint64_t operation, const std::string& name, Duration ttl, Duration wait,
               uint32_t priority = 0, User user = {});
  void Renew(uint64_t operation, const Grant& grant);
  void Release(uint64_t operation, const Grant& grant);
  // Acquires the lease, renews it, and acquires it again after a loss. Each grant, renewal, loss
  // and failed attempt is a result.
  void AcquireAndRenew(uint64_t operation, const std::string& name, Duration ttl);
  // Ends an AcquireAndRenew and releases its lease.
  void Drop(uint64_t operation);

  bool is_idle() const { return sessions_.empty(); }
  void OnReply(const std::string& from, const Message& reply);
  void OnFreed(const std::string& name);
  void OnNewList();
  void OnTime();
  Instant NextWake() const;

 private:
  struct Session {
    uint64_t operation = 0;
    Grant grant;
    bool is_held = false;
    bool auto_renews = false;
    bool is_done = false;
    Instant give_up;  // a failed attempt from then on is the result
    Round round;
    bool is_backing_off = false;
    std::string held_by;
    int collisions = 0;                 // failed kAcquire rounds in a row
    std::optional<Message> withdrawal;  // of the last such round
    std::map<std::string, std::pair<std::string, uint64_t>> reported;  // member and token, by voter
    uint32_t priority = 0;
    uint32_t rival_priority = 0;    // the highest in this round's replies
    Duration rival_round_trip;      // the longest between a voter and its preferred waiter
    bool is_queued = false;         // the last attempt found the lease held
    bool has_deferred = false;      // to a rival that should go first
    bool was_freed = false;         // a voter has reported a release since this query began
    bool has_asked_clocks = false;  // just before this query
  };

  Session* Add(uint64_t operation, const Grant& grant);
  void Attempt(Session& session);
  void Ask(Session& session, Kind kind, const VoterList& list);
  bool AskForClocks(Session& session);
  static bool IsAskingForClocks(const Session& session);
  void Backoff(Session& session, Duration length);
  void OnVote(Session& session, const std::string& from, const Message& reply);
  void OnMajority(Session& session);
  bool AcceptLateRenewal(Session& session);
  Duration CollisionTimeout() const;
  void OnFailedRound(Session& session);
  bool HasFoundHolder(const Session& session) const;
  void SendToVoters(Message message, Kind kind);
  void Withdraw(Session& session);
  bool LoseIfLate(Session& session);
  void Report(Session& session, Result result, bool is_last);

  Context& ctx_;
  const TokenClock& clock_;
  const Voter& voter_;
  std::map<uint64_t, Session> sessions_;
  LateRenewals late_renewals_;
  // By holder ID, until the lease would have expired. Their renewals must not succeed any more.
  std::map<uint64_t, Instant> released_;
  // By round ID. They are repeated until a majority confirms them, or the lease has expired.
  std::map<uint64_t, Round> failed_releases_;
};

}  // namespace sotto::lease

#endif  // SOTTO_GOSSIP_PROTOCOL_LEASE_HOLDER_H_
