// Tells whether one peer keeps sending frames that this node cannot decrypt. Threads: a value.
#ifndef SOTTO_GOSSIP_NODE_DECRYPTION_HISTORY_H_
#define SOTTO_GOSSIP_NODE_DECRYPTION_HISTORY_H_

#include "sotto/time.h"

namespace sotto {

class DecryptionHistory {
 public:
  void OnSuccess() { is_failing_ = false; }
  // A long silence ends a series of failures. Peers probe in turn, so one period is not long.
  void OnFailure(Duration period, Instant now) {
    if (!is_failing_ || now - last_failure_ > period * 3) first_failure_ = now;
    is_failing_ = true;
    last_failure_ = now;
  }

  // Silence before the first failure does not count. A few frames fail after a restart or a
  // partition, until the peers have exchanged their boot ids and keys.
  bool HasFailedFor(Duration period, Instant now) const {
    return is_failing_ && now - first_failure_ >= period && now - last_failure_ < period;
  }

 private:
  bool is_failing_ = false;
  Instant first_failure_;
  Instant last_failure_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_DECRYPTION_HISTORY_H_
