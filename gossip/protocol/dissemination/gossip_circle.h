// The small random subset of live members that a node gossips to.
//
// Each pair of communicating members needs a key agreement, a hello and session memory. A stable
// subset limits that cost, and gossip spreads just as fast: a random graph of this degree is
// connected and has a diameter of about log n. Every live member is equally likely to be chosen,
// whenever it joined. Entries are replaced gradually during gossip, so no member stays in few
// circles for long.
// Deterministic for a given seed. It reads no clock, and stores only member numbers.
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
  // The circle grows beyond this if Pick() requests more.
  static constexpr size_t kMembers = 16;

  // Call it when a member becomes live. `living` includes that member.
  void Insert(uint32_t member, size_t living, Rng& rng) {
    if (members_.size() < kMembers) {
      members_.push_back(member);
    } else if (rng.Chance(members_.size(), living)) {
      members_[static_cast<size_t>(rng.Below(members_.size()))] = member;
    }
  }

  void Remove(uint32_t member) { std::erase(members_, member); }

  // Returns up to `count` members. `draw` supplies a random live member for each new entry.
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
