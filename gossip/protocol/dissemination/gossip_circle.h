// The few members to whom a node passes its news on, drawn from all that live.
//
// Each pair of members that talk costs both an agreement of keys, a hello and room for a session.
// Along edges that stay the same for a while news spreads as fast as to ever new members: a random
// graph of so many edges for each member is connected, and log n steps wide. Every living member is
// as likely in it as any other, however late it came. Places change hands one by one while there is
// news, so that whoever happens to be in few circles is soon in others.
// Deterministic for one seed; no clock. Ownership: numbers only.
#ifndef SOTTO_GOSSIP_PROTOCOL_DISSEMINATION_GOSSIP_CIRCLE_H_
#define SOTTO_GOSSIP_PROTOCOL_DISSEMINATION_GOSSIP_CIRCLE_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "gossip/protocol/rng.h"

namespace sotto {

class GossipCircle {
 public:
  // More where more are picked at once.
  static constexpr size_t kMembers = 16;

  // A member lives from now on; `living` counts it.
  void Insert(uint32_t member, size_t living, Rng& rng) {
    if (members_.size() < kMembers) {
      members_.push_back(member);
    } else if (rng.Chance(members_.size(), living)) {
      members_[static_cast<size_t>(rng.Below(members_.size()))] = member;
    }
  }

  void Remove(uint32_t member) { std::erase(members_, member); }

  // `count` of them, or all. `draw` gives a living member by chance, and is asked where the circle
  // has room or a place changes hands.
  std::vector<uint32_t> Pick(size_t count, size_t living, const std::function<uint32_t()>& draw,
                             Rng& rng) {
    const size_t wanted = std::min(std::max(kMembers, count), living);
    if (members_.size() >= kMembers && rng.Chance(1, kPicksPerChange)) {
      members_.erase(members_.begin() + static_cast<std::ptrdiff_t>(rng.Below(members_.size())));
    }
    while (members_.size() < wanted) {
      const uint32_t member = draw();
      const bool is_in = std::find(members_.begin(), members_.end(), member) != members_.end();
      if (!is_in) members_.push_back(member);
    }
    rng.Shuffle(std::span<uint32_t>(members_));
    const size_t picked = std::min(count, members_.size());
    return {members_.begin(), members_.begin() + static_cast<std::ptrdiff_t>(picked)};
  }

 private:
  static constexpr uint64_t kPicksPerChange = 8;
  std::vector<uint32_t> members_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DISSEMINATION_GOSSIP_CIRCLE_H_
