// Tells the live members that this host has changed the cluster. Each logs the change, and passes
// it to AgentEnv::OnClusterChange.
//
// Threads: as AgentEnv::Tell. Errors: a report that cannot be sent is only logged.
#ifndef SOTTO_GOSSIP_AGENT_EVENTS_CHANGE_REPORT_H_
#define SOTTO_GOSSIP_AGENT_EVENTS_CHANGE_REPORT_H_

#include <string>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/agent_queries.h"

namespace sotto {

// `action` is in the past tense, such as "forgot gw-3". A long one is shortened.
void ReportChange(AgentEnv& env, const std::string& action);
// Receives the reports of other members. `env` must outlive the queries' handlers.
void ServeChangeReports(AgentEnv* env, AgentQueries* queries);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVENTS_CHANGE_REPORT_H_
