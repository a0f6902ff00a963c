// The invariants of tokens and health. Each function reports a violation to World::Fail.
//
// A message starts with its subject:
//   readmission  An issuer that knows of an eviction does not admit that name with any of the
//                host's tokens. The issuer that admitted the host admits nobody with its token.
//                Exempt from the latter: an issuer that was restored since that admission.
//   token        An issuer that has confirmed a revocation never accepts the token again.
//                Exempt: after a restore, until it has the record again.
//                After healing, no remaining host joined with a token that was already revoked.
//   restart      A restart changes neither the node's own eviction, nor its list of dead hosts,
//                nor the state of a token. Exempt: for 2 s after news, and during a write.
//   health       A node is HEALTHY only if it reaches half of the permanent hosts that it knows,
//                the members do not all reject it, its record is on disk, and no host that it has
//                evicted had its key. Exempt: for kSettleMs after a fault begins.
//   agreement    After healing, the remaining hosts are HEALTHY and list no host as dead.
//                Exempt: "lock-out" (exemptions.h); what ephemeral hosts list of each other.
// Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_HOST_CHECKS_H_
#define SOTTO_TESTS_SIM_AGENT_HOST_CHECKS_H_

#include <string>

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

// A node has settled when nothing has changed for this long.
inline constexpr int64_t kSettleMs = 25'000;

// Whether the node has the operator's eviction of `victim`.
bool KnowsEviction(const Host& host, const Host& victim);
// The codes of the node's warnings and critical findings. Empty: it is HEALTHY.
std::string HealthOf(const Host& host);

// Marks the hosts that the node's record rightly evicts for joining with a revoked token.
void NoteAutomaticEvictions(const SimNode& node);
// The issuer has just admitted `name`.
void CheckAdmission(World& world, const Host& issuer, const Token& token, const std::string& name);
// The parts that follow the view's changes must have the results of a scan of all members.
void CheckAgainstScan(const SimNode& node);
// Kills and starts a settled node.
void CheckRestart(World& world, Host& host);
// All running nodes must have settled.
void CheckHealth(World& world);
// Why the cluster has not reached its final state; empty if it has.
std::string FindUnhealed(World& world);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_HOST_CHECKS_H_
