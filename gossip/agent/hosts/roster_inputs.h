// Feeds the roster from the agent's settings and from the node.
//
// Threads: any but the node's own.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_INPUTS_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_INPUTS_H_

#include <functional>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "sotto/agent_config.h"
#include "store/files/peer_book.h"

namespace sotto {

// `peers` are remembered from earlier runs.
Roster::Options RosterOptionsOf(const AgentConfig& config, const std::vector<KnownPeer>& peers,
                                const std::function<int64_t()>& unix_ms);

// Applies the member table and the members' certificates. It does not write the file.
void UpdateRoster(const AgentEnv& env, const NodeView& view, Roster* roster);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_ROSTER_INPUTS_H_
