// When a host is exempt from an invariant. Each invariant names the exemptions that apply to it.
//
//   disturbed   The host has a fault or a broken link, or there is a partition or an accepted liar.
//               It expires kGraceMs after the fault. A restore lasts until the operator has
//               confirmed the access removals again. A partition between hosts that lack each
//               other's address lasts until the operator runs `sotto join ADDRESS`.
//   lost state  The host's files were restored or damaged, or it joined through such a host.
//   lock-out    The operator agreed to lock the host out. Or keys were destroyed while the host was
//               ephemeral, or unknown to the destroying node and to all members that it saw.
//               Or an issuer retired a CA while the host was ephemeral and out of its reach.
//               The same holds for an unknown host that an evicted issuer admitted.
//
// The last two expire once all hosts have agreed for kExpireAfterMs. Threads: none.
#ifndef SOTTO_TESTS_SIM_AGENT_EXEMPTIONS_H_
#define SOTTO_TESTS_SIM_AGENT_EXEMPTIONS_H_

#include "tests/sim/agent/node.h"

namespace sotto::agent_sim {

inline constexpr int64_t kGraceMs = kPollMs + 15'000;
inline constexpr int64_t kExpireAfterMs = 8'000;

// Call it once a second. It also notes which members each host has had time to store.
void UpdateExemptions(World& world);
// Whether an honest node accepts a liar as a member.
bool HasAcceptedLiar(const World& world);
// Whether an honest host is exempt for lost state or a lock-out.
bool HasExemptHost(const World& world);
// The node destroys leaked keys.
void ExcuseUnknownHosts(SimNode& node);
// The node has stopped trusting a CA.
void ExcuseUnawaitedHosts(SimNode& node);

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_EXEMPTIONS_H_
