// Chooses the peer for a sync that follows a failed one.
//
// Acks normally choose the peer, but they show only that UDP works. About half of them come from
// the successor on the probe ring, so every retry could dial the same blocked port.
// Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_FALLBACK_PEER_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_FALLBACK_PEER_H_

#include <concepts>
#include <utility>

#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/protocol_values.h"

namespace sotto {

// A busy reply is neither a success nor a failure.
constexpr bool IsSyncFailure(SyncOutcome outcome) {
  return !Succeeded(outcome) && outcome != SyncOutcome::kBusy;
}

// Prefers a living member whose last sync succeeded, then an untried one, then the oldest failure.
// Returns `usual` unless a member that passes `is_useful` ranks higher.
template <std::predicate<const MemberEntry&> Filter>
const MemberEntry& PickFallbackPeer(const Membership& members, const MemberEntry& usual,
                                    const Filter& is_useful) {
  const auto rank = [](const MemberEntry* member) {
    return std::pair(member->failed_sync, !member->has_synced);
  };
  const MemberEntry* best = &usual;
  for (const MemberEntry* member : members.living()) {
    if (member->state == MemberState::kAlive && rank(member) < rank(best) && is_useful(*member)) {
      best = member;
    }
  }
  return *best;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_FALLBACK_PEER_H_
