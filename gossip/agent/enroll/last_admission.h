// Finds the latest admission of a name, on this node and among the live members.
//
// A revocation must reach that admission's date, which is in the future if its issuer's clock was
// ahead. A member proves an admission with the certificate, so it cannot invent a date or a group.
// Threads: safe. Functions with a `state_dir` block on the disk. Errors: none; null means unknown.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_LAST_ADMISSION_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_LAST_ADMISSION_H_

#include <string>
#include <string_view>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/hosts/roster.h"
#include "sotto/certificate.h"

namespace sotto {

inline constexpr std::string_view kLastAdmissionTopic = "last-admission";

// Null unless a trusted CA has signed `der` for the node `name`. It may be revoked or expired.
CertificateRef ProvenAdmission(const TrustStore& trust, const std::string& name,
                               std::string_view der);

// The name's latest certificate that this node has issued or has in its member table.
CertificateRef LastAdmissionHere(const AgentEnv& env, const std::string& state_dir,
                                 const std::string& name);

// The same for all live members. It waits about a second for a member that does not answer, so do
// not call it from a callback of the node.
NameReport AskLastAdmission(AgentEnv& env, const std::string& state_dir, const std::string& name);

// The handler for kLastAdmissionTopic.
std::string AnswerLastAdmission(const AgentEnv& env, const Roster& roster,
                                const std::string& state_dir, const std::string& body);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_LAST_ADMISSION_H_
