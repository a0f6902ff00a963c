// Compares this host's time of day with that of a few other members. A ping can carry the sender's
// clock, and its ack then carries the receiver's. Clocks that agree are rarely sent.
//
// A clock is the Unix time in seconds, modulo 2^32; 0 means none.
// Threads: the node's strand. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_CLOCK_SAMPLER_H_
#define SOTTO_GOSSIP_NODE_CLOCK_SAMPLER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "gossip/protocol/messages.h"
#include "sotto/event.h"
#include "sotto/time.h"

namespace sotto {

class ClockSampler {
 public:
  struct Now {
    Instant steady;
    uint32_t clock = 0;
  };

  // The clock to send with this packet, or 0.
  uint32_t ClockFor(Now now, const std::string& to, const Packet& packet);
  void Learn(Now now, const std::string& from, const Packet& packet, uint32_t clock);
  // For NodeView::clock_skew_s. `members` are sorted by name.
  int64_t SkewS(Now now, const std::vector<MemberInfo>& members) const;

 private:
  // It refers to the steady clock, so a step of this host's time of day prompts new samples.
  struct Sample {
    std::string member;
    Now at;
    uint32_t clock = 0;

    // 0 within the tolerance.
    int64_t SkewS(Now now) const;
  };

  bool NeedsSample(Now now, const std::string& member) const;

  std::vector<Sample> samples_;  // the oldest first
  std::string asked_by_;
  bool is_settled_ = false;  // there are enough samples, and all agreed with this host
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_CLOCK_SAMPLER_H_
