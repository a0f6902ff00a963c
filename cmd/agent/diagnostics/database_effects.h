// Finds the findings of this node that result from a failure of its database.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_CMD_AGENT_DIAGNOSTICS_DATABASE_EFFECTS_H_
#define SOTTO_CMD_AGENT_DIAGNOSTICS_DATABASE_EFFECTS_H_

#include <string>
#include <vector>

#include "cmd/agent/agent_status.h"
#include "cmd/agent/health_note.h"

namespace sotto {

// The code of the error that this node's note with `code` passes on. Empty if there is none.
std::string WrappedErrorOf(const AgentStatus& status, const std::string& code);

// Whether a failure of the database explains this node's note with `code`.
bool DependsOnDatabase(const AgentStatus& status, const std::string& code);

// If one of `notes` reports a failure of the database, its consequences no longer repeat the error.
// That note gets the level of its worst consequence.
std::vector<HealthNote> AttributeToDatabase(const AgentStatus& status,
                                            std::vector<HealthNote> notes);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_DIAGNOSTICS_DATABASE_EFFECTS_H_
