// Rendezvous hashing: the instance with the highest score for a key owns it.
//
// The score is frozen, because nodes of different releases must agree (docs/internals/protocol.md).
// Ownership: values. Threads: pure functions. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_PLACEMENT_H_
#define SOTTO_GOSSIP_STATE_PLACEMENT_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "sotto/cluster_state.h"

namespace sotto {

// SipHash-2-4 with the key "sotto/placement1" over the four arguments, each after its length as
// 4 bytes, little-endian.
uint64_t PlacementScore(std::string_view service, std::string_view member, std::string_view id,
                        std::string_view key);

// `candidates` are sorted by member and id. The earlier one wins a tie.
Placement PlaceKey(std::span<const ServiceInstance* const> candidates, std::string_view key,
                   size_t count);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_PLACEMENT_H_
