// Tells from a member's capabilities which release it runs. Pure functions.
#ifndef SOTTO_CMD_AGENT_HOSTS_MEMBER_RELEASE_H_
#define SOTTO_CMD_AGENT_HOSTS_MEMBER_RELEASE_H_

#include "gossip/protocol/event.h"
#include "gossip/protocol/statement.h"

namespace sotto {

// Every release since 0.2.0 announces capabilities. An evicted member's claims are empty.
inline bool HasCapabilities(const MemberInfo& member) { return member.claims->capabilities != 0; }

// Leak orders and the bus both came with 0.3.0.
inline bool KnowsLeakOrders(const MemberInfo& member) {
  return (member.claims->capabilities & kCapabilityBus) != 0;
}

// Whether the member runs a release before 0.2.0, which ignores record entries and agent queries.
// False for an evicted member.
inline bool RunsEarlierRelease(const MemberInfo& member) {
  return !member.is_self && !member.claims->addresses.empty() && !HasCapabilities(member);
}

// The records of `sotto vip` and stream queries both came with 0.4.0.
inline bool MayCompeteUnreported(const MemberInfo& member) {
  const uint64_t capabilities = member.claims->capabilities;
  return member.state == MemberState::kAlive && (capabilities & kCapabilityLeases) != 0 &&
         (capabilities & kCapabilityStreamQueries) == 0;
}

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_HOSTS_MEMBER_RELEASE_H_
