// How far this node may trust what it does not hear: Lifeguard's score, 0 where all is well. Each
// point stretches its own timeouts, so that a slow or badly connected node accuses nobody of its
// own slowness. Values and no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_LOCAL_HEALTH_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_LOCAL_HEALTH_H_

#include <algorithm>
#include <utility>

#include "gossip/base/time.h"
#include "gossip/protocol/options.h"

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

  // Something of this machine's own making went wrong: one point, at most once a probe interval.
  void OwnFault(Instant now) {
    if (now < fault_after_) return;
    fault_after_ = now + fault_every_;
    Worsen(1);
  }

  // The cause of what went wrong is over: the next answer, if it is quick, ends the doubt.
  void Excuse() { is_excused_ = true; }

  // A member has answered. Within the time that a healthy node allows that says more than after a
  // longer wait; and it says little of a machine that is at fault at this moment.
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
