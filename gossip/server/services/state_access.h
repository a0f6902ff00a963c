// Decides whether this node may serve state and services. An evicted node, or one in a name
// conflict, sees a cluster of one, and no member receives its changes.
//
// Ownership: the check borrows the agent. Threads: any; the check does not block.
// Errors: UNAVAILABLE with EVICTED or NAME_CONFLICT.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_STATE_ACCESS_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_STATE_ACCESS_H_

#include <functional>

#include "absl/status/status.h"

namespace sotto {

class Agent;

using StateAccess = std::function<absl::Status()>;

StateAccess StateAccessOf(Agent& agent);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_STATE_ACCESS_H_
