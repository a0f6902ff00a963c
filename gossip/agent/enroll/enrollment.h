// Turns the options of an embedded agent into complete settings, and enrolls it if necessary.
//
// Every step can be repeated after an interruption. The new private key is stored before the token
// is used, and an issuer repeats its answer for the same key.
// Threads: a plain function; it blocks on the disk, the database and the issuer.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_ENROLLMENT_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_ENROLLMENT_H_

#include "absl/status/status.h"
#include "sotto/agent.h"

namespace sotto {

// Checks the options, and fills in what the state directory or the token's issuer knows.
// INVALID_ARGUMENT OPTIONS_INVALID. FAILED_PRECONDITION NOT_ENROLLED, STORE_PASSWORD_MISSING.
// Codes of FindToken, AskToJoin and host_identity.h.
absl::Status CompleteOptions(AgentOptions* options);

// Adds advice to a start error of an enrolled agent if a new token repairs the cause.
absl::Status WithRepairAdvice(const AgentConfig& config, const absl::Status& error);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_ENROLLMENT_H_
