// Finds the findings of this node that result from a failure of its database.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_DATABASE_EFFECTS_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_DATABASE_EFFECTS_H_

#include <string>
#include <vector>

#include "gossip/agent/agent_status.h"
#include "sotto/health_note.h"

namespace sotto {

// Whether `code` reports a failure of the whole database. A missing grant affects only one table.
bool IsDatabaseFailure(const std::string& code);

// Whether this node's note passes on such a failure.
bool DependsOnDatabase(const AgentStatus& status, const HealthNote& note);

// If one of `notes` reports a failure of the database, its consequences no longer repeat the error.
// That note gets the level of its worst consequence, because DB_READ_ONLY alone is no warning.
std::vector<HealthNote> AttributeToDatabase(const AgentStatus& status,
                                            std::vector<HealthNote> notes);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_DATABASE_EFFECTS_H_
