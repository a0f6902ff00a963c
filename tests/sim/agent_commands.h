// The operator's commands in the agent simulator. Each runs the production code on one host, and
// does nothing if that host is down. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_COMMANDS_H_
#define SOTTO_TESTS_SIM_AGENT_COMMANDS_H_

#include <string>

#include "tests/sim/agent_cluster.h"

namespace sotto::rotation_sim {

// Null if the issuer refuses.
Token* Invite(Cluster& cluster, Host& issuer, const InviteParams& params);
void Revoke(Cluster& cluster, Host& issuer, Token& token);
// A new host asks to join, and starts if it is admitted. Null if it does not start.
Host* JoinAs(Cluster& cluster, Host& issuer, Token& token, const std::string& name);
// The same request from a host that never starts. Returns the refusal's code, or "admitted".
std::string TryToken(Cluster& cluster, Host& issuer, const Token& token, const std::string& name,
                     size_t key);
void EvictThrough(Cluster& cluster, Host& issuer, Host& victim);
void ForgetThrough(Cluster& cluster, Host& host, const Host& absent);

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_AGENT_COMMANDS_H_
