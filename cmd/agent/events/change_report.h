// Tells all members that this host has changed the cluster. `sotto events` shows the report as
// "HOST reports that it ACTION".
//
// Threads: as AgentEnv::SendEvent. Errors: a report that cannot be sent is only logged.
#ifndef SOTTO_CMD_AGENT_EVENTS_CHANGE_REPORT_H_
#define SOTTO_CMD_AGENT_EVENTS_CHANGE_REPORT_H_

#include <string>

#include "cmd/agent/agent_env.h"

namespace sotto {

// `action` is in the past tense, such as "forgot gw-3". A long one is shortened.
void ReportChange(AgentEnv& env, const std::string& action);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_EVENTS_CHANGE_REPORT_H_
