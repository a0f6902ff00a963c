// Lifeguard's local health score, where 0 is healthy. Each point lengthens this node's timeouts, so
// that a slow or badly connected node does not accuse healthy members. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_LOCAL_HEALTH_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_LOCAL_HEALTH_H_

#include <algorithm>
#include <utility>

#include "sotto/options.h"
#include "sotto/time.h"

namespace sotto {

class LocalHealth {
 public:
  LocalHealth(const ProtocolOptions& options, Instant now)
      : score_max_(options.health_score_max),
        fault_every_(options.probe_interval),
        faults_weigh_(options.quick_checks),
        fault_after_(now) {}

  int score() const { return score_; }

  void Worsen(int by) { score_ = std::min(score_ + by, score_max_); }

  // Adds one point for a local fault, at most once per probe interval.
  void OwnFault(Instant now) {
    if (now < fault_after_) return;
    fault_after_ = now + fault_every_;
    Worsen(1);
  }

  // The cause of the faults is gone. If the next ack is quick, it resets the score to 0.
  void Excuse() { is_excused_ = true; }

  // Records an ack. One within a healthy node's timeout halves the score, and a slower one removes
  // a point. With quick_checks, acks just after a local fault do not count.
  void Improve(Instant now, bool is_quick) {
    if (faults_weigh_ && now < fault_after_) return;
    if (std::exchange(is_excused_, false) && is_quick) score_ = 0;
    score_ = is_quick ? score_ / 2 : std::max(score_ - 1, 0);
  }

 private:
  int score_max_;
  Duration fault_every_;
  bool faults_weigh_;
  int score_ = 0;
  bool is_excused_ = false;
  Instant fault_after_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_LOCAL_HEALTH_H_
