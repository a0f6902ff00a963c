// The invariants of the agent simulator. Each function reports a violation to World::Fail.
//
// A message starts with its subject:
//   readmission  An issuer that knows of an eviction does not admit that name with any of the
//                host's tokens. The issuer that admitted the host admits nobody with its token.
//   token        An issuer that has confirmed a revocation never accepts the token again. After a
//                restore, this holds once it has the record again.
//   restart      A restart changes neither the node's own eviction, nor its list of dead hosts,
//                nor the state of a token.
//   health       A settled node is HEALTHY only if it reaches half of the permanent hosts that it
//                knows, the members do not all reject it, and its record is on disk.
//   agreement    After healing, the remaining hosts are HEALTHY and list no host as dead.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_CHECKS_H_
#define SOTTO_TESTS_SIM_AGENT_CHECKS_H_

#include <string>

#include "tests/sim/agent_cluster.h"

namespace sotto::rotation_sim {

// A node has settled when nothing has changed for this long.
inline constexpr int64_t kSettleMs = 25'000;

// Whether the node has the operator's eviction of `victim`.
bool KnowsEviction(Cluster& cluster, const Host& host, const Host& victim);
// The codes of the node's warnings and critical findings. Empty: it is HEALTHY.
std::string HealthOf(const Host& host);

// The issuer has just admitted `name`.
void CheckAdmission(Cluster& cluster, const Host& issuer, const Token& token,
                    const std::string& name);
// Kills and starts a settled node.
void CheckRestart(Cluster& cluster, Host& host);
// All running nodes must have settled.
void CheckHealth(Cluster& cluster);
// Why the cluster has not reached its final state; empty if it has.
std::string FindUnhealed(Cluster& cluster);

}  // namespace sotto::rotation_sim

#endif  // SOTTO_TESTS_SIM_AGENT_CHECKS_H_
