// Datagrams that this machine itself does not let out (EPERM, ENETUNREACH, ENOBUFS, …): to whom,
// since when none leaves it at all, and when to tell. No clock.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_SEND_TROUBLE_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_SEND_TROUBLE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>

#include "gossip/base/time.h"

namespace sotto {

class SendTrouble {
 public:
  // So long a node that gets nothing out blames itself; then it concludes what it must (decision
  // 0012).
  static constexpr Duration kBlameMax = Duration::Minutes(10);
  static constexpr Duration kTellEvery = Duration::Seconds(60);

  explicit SendTrouble(Instant now) : told_(now - Duration::Hours(1)) {}

  // ---- one member -------------------------------------------------------------------------------
  void NoteRefused(uint32_t member) { refused_.insert(member); }
  // It has answered a datagram, or no longer counts. True: that was the last one, and the trouble
  // had been told.
  bool Clear(uint32_t member) {
    if (refused_.erase(member) == 0 || !refused_.empty()) return false;
    return std::exchange(is_told_, false);
  }
  size_t refused() const { return refused_.size(); }

  // True: it is to be told now, once, and again only after a while.
  bool BeginTelling(Instant now) {
    if (is_told_ || now - told_ < kTellEvery) return false;
    is_told_ = true;
    told_ = now;
    return true;
  }

  // ---- all of them ------------------------------------------------------------------------------
  // A whole probe, relays and all, stayed on this machine.
  void Swallow(Instant now) { swallowed_since_ = std::min(swallowed_since_, now); }
  bool IsMute(Instant now) const {
    return swallowed_since_ != Instant::Never() && now - swallowed_since_ < kBlameMax;
  }
  // Something got out. Returns for how long nothing had.
  Duration EndMute(Instant now) {
    const Instant since = std::exchange(swallowed_since_, Instant::Never());
    return since == Instant::Never() ? Duration() : now - since;
  }

 private:
  std::set<uint32_t> refused_;
  bool is_told_ = false;  // and not yet over
  Instant told_;
  Instant swallowed_since_ = Instant::Never();
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_SEND_TROUBLE_H_
