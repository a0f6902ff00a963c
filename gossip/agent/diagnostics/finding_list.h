// Builds the one list of findings that status, doctor, the log, the alerts and the web UI show.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FINDING_LIST_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FINDING_LIST_H_

#include <vector>

#include "gossip/agent/agent_status.h"
#include "sotto/health_note.h"

namespace sotto {

// Merges `own`, the result of DiagnoseAgent, with the cluster's notes. Causes come first, then
// their consequences, then the remaining notes. Each group is sorted by layer.
std::vector<HealthFinding> ListFindings(const AgentStatus& status,
                                        const std::vector<HealthNote>& own);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FINDING_LIST_H_
