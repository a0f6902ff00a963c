// Starts a rotation or an eviction, and waits until the live members have finished it.
//
// Threads: any but the node's own; the calls block. Errors: as Agent::RotateKey and Agent::Evict.
#ifndef SOTTO_GOSSIP_AGENT_AWAITED_COMMANDS_H_
#define SOTTO_GOSSIP_AGENT_AWAITED_COMMANDS_H_

#include <chrono>
#include <string>

#include "absl/status/statusor.h"
#include "gossip/agent/cluster_admin.h"

namespace sotto {

absl::StatusOr<KeyId> RotateAndWait(KeyAdmin& keys, std::chrono::milliseconds timeout);
absl::StatusOr<EvictOutcome> EvictAndWait(ClusterAdmin& admin, const std::string& name,
                                          std::chrono::milliseconds timeout);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AWAITED_COMMANDS_H_
