// Decides when this node repeats a lost member's HTTP check, and what the results mean. It uses the
// owner's interval, `rise` and `fall`, so a backend gets the load and the verdict that it expects.
//
// Ownership: a value without a clock or I/O. Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_REPEATED_CHECK_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_REPEATED_CHECK_H_

#include <cstdint>

#include "gossip/agent/catalog/socket_check.h"
#include "sotto/service.h"
#include "sotto/time.h"

namespace sotto {

// After kPending, from the worst to the best.
enum class BackendHealth : uint8_t {
  kPending,
  kFailing,    // it accepts no connection, or fails its check
  kUnchecked,  // it accepts connections, but its check could not be repeated
  kPassing,
};

class RepeatedCheck {
 public:
  BackendHealth health() const { return health_; }
  Instant next_request() const { return next_request_; }

  // The latest probe of the instance's own port. Call one of them before each use.
  void OnPortOpen(Instant now);
  void OnPortClosed();
  // Makes a request due at once, but at most every 2 s. Its result decides alone.
  void Recheck();

  // This node has seen the check pass, before this object existed.
  void OnEarlierPass() { has_passed_ = true; }

  // One request runs at a time.
  void OnRequest(const SharedCheck& check, Instant now);
  // `has_own_port`: the check goes to another port than the instance's.
  void OnResult(const SharedCheck& check, const CheckResult& result, bool has_own_port);
  // This node could not send the request.
  void OnNotSent();

 private:
  BackendHealth HealthOf(const CheckResult& result, bool has_own_port) const;
  void RetryLoneFailure(const SharedCheck& check);

  BackendHealth health_ = BackendHealth::kPending;
  int64_t streak_ = 0;  // results in a row that are better than `health_`; negative: worse
  bool has_passed_ = false;
  bool next_decides_ = true;
  bool running_decides_ = false;
  Duration retry_pause_;  // after the last failure that has decided alone
  Instant requested_at_;
  Instant next_request_;
  Instant next_recheck_;  // the earliest one
  Instant pending_until_ = Instant::Never();
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_REPEATED_CHECK_H_
