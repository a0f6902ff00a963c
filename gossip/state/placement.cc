#include "gossip/state/placement.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "gossip/protocol/siphash.h"

namespace sotto {

uint64_t PlacementScore(std::string_view service, std::string_view member, std::string_view id,
                        std::string_view key) {
  SipHash hash(0x6c702f6f74746f73, 0x31746e656d656361);  // "sotto/pl", "acement1"
  for (const std::string_view part : {service, member, id, key}) {
    for (int shift = 0; shift < 32; shift += 8) {
      hash.Update(static_cast<uint8_t>(part.size() >> shift));
    }
    hash.Update(part);
  }
  return hash.Finish();
}

Placement PlaceKey(std::span<const ServiceInstance* const> candidates, std::string_view key,
                   size_t count) {
  Placement placement;
  placement.candidates = candidates.size();
  std::vector<std::pair<uint64_t, size_t>> ranks;  // the inverted score, and the index
  ranks.reserve(candidates.size());
  for (const ServiceInstance* candidate : candidates) {
    const Service& service = candidate->service;
    ranks.emplace_back(~PlacementScore(service.name, candidate->member, service.id, key),
                       ranks.size());
    placement.candidates_hash += PlacementScore(service.name, candidate->member, service.id, {});
  }
  const auto last = ranks.begin() + static_cast<std::ptrdiff_t>(std::min(count, ranks.size()));
  std::partial_sort(ranks.begin(), last, ranks.end());
  for (auto rank = ranks.begin(); rank != last; ++rank) {
    placement.owners.push_back(*candidates[rank->second]);
  }
  return placement;
}

}  // namespace sotto
