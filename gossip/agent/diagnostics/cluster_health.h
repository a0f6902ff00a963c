// Derives notes about other hosts and the whole cluster. They never affect this node's health.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_CLUSTER_HEALTH_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_CLUSTER_HEALTH_H_

#include <string>
#include <vector>

#include "gossip/agent/agent_status.h"
#include "sotto/health_note.h"

namespace sotto {

// One note for each code and subject.
std::vector<HealthNote> DiagnoseCluster(const AgentStatus& status);

// The voter list with a healthy member in place of each failed voter. Empty if there are too few.
std::vector<std::string> ProposeVoters(const AgentStatus& status);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_CLUSTER_HEALTH_H_
