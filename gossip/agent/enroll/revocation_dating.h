// Gives the revocation of a group token its final time.
//
// A revocation takes effect at once, with a provisional time that evicts nobody. Its final time
// must be after every admission that a reachable issuer knows, whatever their clocks say.
// Threads: safe; blocks on the disk. DateRevocations also waits for the other issuers, so do not
// call it from a callback of the node.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_REVOCATION_DATING_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_REVOCATION_DATING_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/enroll/invitations.h"

namespace sotto {

inline constexpr std::string_view kTokenAdmissionsTopic = "token-admissions";

// Publishes the final time of each provisional revocation in the record. An issuer that does not
// answer is skipped. NO_ISSUER; codes of Invitations. LateAdmissions retries after a failure.
absl::Status DateRevocations(AgentEnv& env, const std::string& state_dir, Invitations& invitations);

// The handler for kTokenAdmissionsTopic.
std::string AnswerTokenAdmissions(Invitations& invitations, const std::string& body);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_REVOCATION_DATING_H_
