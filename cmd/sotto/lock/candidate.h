// Competes for one lease through the admin API, for `sotto lock` and `sotto vip`. It decides when
// this host may hold the lease and when it should yield. The caller does the work under the lease,
// and must stop it before deadline() and before Release.
//
// Threads: one. Ownership: it borrows the context. Errors: the API's statuses.
#ifndef SOTTO_CMD_SOTTO_LOCK_CANDIDATE_H_
#define SOTTO_CMD_SOTTO_LOCK_CANDIDATE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "cmd/sotto/lock/caught_signals.h"
#include "cmd/sotto/lock/notifier.h"
#include "cmd/sotto/verb.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/time.h"

namespace sotto::cli {

// The flags that both commands share. Zero or empty: not given.
struct CandidateFlags {
  std::string name;
  double ttl_s = 0;
  std::string service;
  int64_t priority = 0;
  int64_t unhealthy_priority = 0;
  double preempt_after_s = 0;
  std::string notify;

  Duration ttl() const { return api::LeaseDuration(ttl_s); }
  // Declares all but the name and the TTL.
  void AddTo(Verb& verb);
  // Null if the flags fit together.
  const char* Problem() const;
};

class LockCandidate {
 public:
  static constexpr Duration kCheckInterval = Duration::Millis(100);

  struct Terms {
    Duration wait = Duration::Max();
    Duration needed;                      // a new lease with less time left is renewed first
    bool confirms_holder = false;         // see Acquisition::is_held_elsewhere
    bool outlasts_errors = false;         // also wait for sottod, and for voters to be named
    std::function<absl::Status()> check;  // another condition for competing; may be null
    std::function<void(const absl::Status&)> on_refusal;  // after each failed attempt; may be null
    Duration shortest_ttl;                                // raises the TTL of this lease
    // With `confirms_holder`: a lease of this age belongs to an earlier scheduled run.
    Duration earlier_run_age = Duration::Max();
  };
  struct Acquisition {
    absl::Status status;
    int signal = 0;  // not 0: it ended the wait, and the lease is not held
    bool has_timed_out = false;
    bool is_held_elsewhere = false;  // a majority has confirmed another holder
  };

  LockCandidate(Context& context, CandidateFlags flags, ApiClient client)
      : context_(context), flags_(std::move(flags)), client_(std::move(client)) {}

  Acquisition Acquire(const Terms& terms);
  // These three block until `limit` at most.
  void RenewIfDue(Instant limit);
  bool RenewNow(Instant limit);
  // Why the holder should give the lease up. Empty if it should keep it.
  std::string ReasonToYield(Instant limit);
  // When to call them again.
  Instant NextStep() const;
  void Release();
  // After a loss. It waits for the deadline.
  void ReleaseAtDeadline();
  // Nothing if the lock is free, or if its holder cannot be confirmed.
  std::optional<api::HeldLease> FindConfirmedHolder();

  uint64_t token() const { return lease_.token; }
  Instant deadline() const { return deadline_; }
  bool is_preempted() const { return is_preempted_; }
  // Whether sottod has said that the lease is over, whatever its deadline.
  bool is_lost() const;
  const ApiClient& client() const { return client_; }
  std::string DescribeLoss() const;
  CaughtSignals& signals() { return signals_; }
  LockNotifier& notifier() { return notifier_; }

 private:
  template <typename R>
  absl::Status Ask(const R& route, const typename R::Request& request, Duration timeout);
  void SetTimeout(Duration timeout);
  absl::Status Attempt(const Terms& terms, Duration left);
  absl::Status CheckEligible(const Terms& terms);
  absl::Status CheckService(Duration timeout);
  std::optional<Acquisition> GiveUp(const Terms& terms, const absl::Status& refusal, bool is_final);

  Context& context_;
  const CandidateFlags flags_;
  ApiClient client_;
  CaughtSignals signals_;
  LockNotifier notifier_{context_, flags_.name, flags_.notify};
  int64_t priority_ = flags_.priority;
  api::GrantedLease lease_;
  Instant deadline_;
  Instant renew_at_;
  Instant outranked_since_ = Instant::Never();
  bool is_preempted_ = false;
  absl::Status renewal_;  // the last one
};

absl::Status NotEligibleError(const std::string& reason);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_CANDIDATE_H_
