// Chooses the peer for a sync that follows a failed one.
//
// A node normally syncs with the sender of an ack, which shows only that UDP works. About half of
// the acks come from one member of the probe ring, so every retry could dial the same blocked port.
// Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_SYNC_FALLBACK_PEER_H_
#define SOTTO_GOSSIP_PROTOCOL_SYNC_FALLBACK_PEER_H_

#include <concepts>
#include <utility>

#include "gossip/protocol/membership/membership.h"
#include "gossip/protocol/protocol_values.h"

namespace sotto {

// A busy reply shows that TCP works. The usual choice follows it, which spreads the load.
constexpr bool IsSyncFailure(SyncOutcome outcome) {
  return !Succeeded(outcome) && outcome != SyncOutcome::kBusy;
}

// Prefers a member whose last sync succeeded, then an untried one, then the one that failed longest
// ago. Returns `usual` unless a member that passes `is_useful` ranks higher. Among equal members,
// the most recent reply wins, so that nodes do not all pick the same one.
template <std::predicate<const MemberEntry&> Filter>
const MemberEntry& PickFallbackPeer(const Membership& members, const MemberEntry& usual,
                                    const Filter& is_useful) {
  const auto rank = [](const MemberEntry* member) {
    return std::pair(member->sync_failure_order, !member->has_synced);
  };
  const MemberEntry* best = &usual;
  for (const MemberEntry* member : members.living()) {
    const bool is_better = rank(member) == rank(best)
                               ? best != &usual && member->answered > best->answered
                               : rank(member) < rank(best);
    if (is_better && member->state == MemberState::kAlive && is_useful(*member)) best = member;
  }
  return *best;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_SYNC_FALLBACK_PEER_H_
