// The operator's commands in the agent simulation. Each runs the production code on one host, and
// does nothing if that host is down. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_TOKEN_COMMANDS_H_
#define SOTTO_TESTS_SIM_AGENT_TOKEN_COMMANDS_H_

#include <string>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

inline constexpr size_t kIssuers = 2;
// Two to four hosts. The first one has no seed address, as after `sotto init`.
inline Layout TokenLayout(size_t hosts, bool has_shared_store = false) {
  return {.hosts = hosts,
          .has_shared_store = has_shared_store,
          .issuers = kIssuers,
          .names = {"issuer1", "issuer2", "db1", "web1"},
          .has_discovery = false};
}

// A request for one of a fixed set of private keys, signed with kSession.
inline constexpr char kSession[] = "session";
const std::string& CertificateRequest(size_t key);

// Null if the issuer refuses.
Token* Invite(World& world, Host& issuer, const InviteParams& params);
void Revoke(World& world, Host& issuer, Token& token);
// A new host asks to join, and starts if it is admitted. Null if it does not start.
Host* JoinAs(World& world, Host& issuer, Token& token, const std::string& name);
// The same request from a host that never starts. Returns the refusal's code, or "admitted".
std::string TryToken(World& world, Host& issuer, const Token& token, const std::string& name,
                     size_t key);
void EvictThrough(World& world, Host& issuer, Host& victim);
// `sotto evict --access-removed`.
void ConfirmAccessRemoved(World& world, Host& issuer, const Host& victim);
void RotateThrough(World& world, Host& host);
void ForgetThrough(World& world, Host& host, const Host& absent);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_TOKEN_COMMANDS_H_
