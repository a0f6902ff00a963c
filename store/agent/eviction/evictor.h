// Evicts a host: adds the signed facts to the cluster record, and reports which members have them.
//
// Every member then acts on the record by itself, so the eviction finishes without the caller.
// Threads: blocks for about two seconds at most; never call it on the node's own threads.
#ifndef SOTTO_STORE_AGENT_EVICTION_EVICTOR_H_
#define SOTTO_STORE_AGENT_EVICTION_EVICTOR_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "gossip/node.h"
#include "store/agent/eviction/evict_order.h"
#include "store/keys/key_keeper.h"

namespace sotto {

// The user event that announces an eviction. Its payload is the name.
inline constexpr std::string_view kEvictedEvent = "sotto:evicted";

// FAILED_PRECONDITION NO_ISSUER: the order has no line, and this node cannot sign one;
// MEMBER_IS_SELF. INVALID_ARGUMENT EVICTION_INVALID: no trusted CA signed the line, or it names
// another host. RESOURCE_EXHAUSTED EVICTIONS_FULL. NOT_FOUND MEMBER_UNKNOWN: the order is about an
// earlier eviction, and there is none.
absl::StatusOr<EvictOutcome> Evict(Node& node, KeyKeeper& keys, const std::string& state_dir,
                                   const EvictOrder& order);

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_EVICTION_EVICTOR_H_
