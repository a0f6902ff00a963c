// Tracks datagrams that the kernel refuses to send (EPERM, ENETUNREACH, ENOBUFS, …): the affected
// members, how long all sends have failed, and when to report it. It reads no clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_SEND_TROUBLE_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_SEND_TROUBLE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>

#include "sotto/time.h"

namespace sotto {

class SendTrouble {
 public:
  // How long a node that cannot send assumes that the fault is local. After that, its failed probes
  // count against their targets (decision 0012).
  static constexpr Duration kBlameMax = Duration::Minutes(10);
  static constexpr Duration kTellEvery = Duration::Seconds(60);

  explicit SendTrouble(Instant now) : told_(now - Duration::Hours(1)) {}

  // ---- one member -------------------------------------------------------------------------------
  void NoteRefused(uint32_t member) { refused_.insert(member); }
  // Call it when the member acks a datagram or is no longer live. Returns true if this resolves a
  // problem that was reported.
  bool Clear(uint32_t member) {
    if (refused_.erase(member) == 0 || !refused_.empty()) return false;
    return std::exchange(is_told_, false);
  }
  size_t refused() const { return refused_.size(); }

  // Returns true if the problem should be reported now: once per episode, at most every kTellEvery.
  bool BeginTelling(Instant now) {
    if (is_told_ || now - told_ < kTellEvery) return false;
    is_told_ = true;
    told_ = now;
    return true;
  }

  // ---- all members ------------------------------------------------------------------------------
  // Records that neither a probe's ping nor its relay requests could be sent.
  void Swallow(Instant now) { swallowed_since_ = std::min(swallowed_since_, now); }
  bool IsMute(Instant now) const {
    return swallowed_since_ != Instant::Never() && now - swallowed_since_ < kBlameMax;
  }
  // Records a successful send. Returns how long all sends had been failing.
  Duration EndMute(Instant now) {
    const Instant since = std::exchange(swallowed_since_, Instant::Never());
    return since == Instant::Never() ? Duration() : now - since;
  }

 private:
  std::set<uint32_t> refused_;
  bool is_told_ = false;  // the problem was reported and is not resolved
  Instant told_;
  Instant swallowed_since_ = Instant::Never();
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_SEND_TROUBLE_H_
