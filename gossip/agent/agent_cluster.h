// The Cluster interface of an agent.
//
// Ownership: the result refers to the node and the leases, but its destructor uses neither.
// Threads and errors: see sotto/cluster.h.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_CLUSTER_H_
#define SOTTO_GOSSIP_AGENT_AGENT_CLUSTER_H_

#include <memory>
#include <string>

#include "sotto/cluster.h"

namespace sotto {

std::unique_ptr<Cluster> MakeAgentCluster(std::string name, Node& node, Leases& leases);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_CLUSTER_H_
