// Derives a member's health notes from its state, for `sotto status` and Agent::Problems.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_MEMBER_HEALTH_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_MEMBER_HEALTH_H_

#include <optional>
#include <string>
#include <vector>

#include "gossip/agent/agent_status.h"
#include "sotto/health_note.h"
#include "sotto/node.h"

namespace sotto {

// All findings, together with the caller's own. Sorted: the worst first, then by layer.
std::vector<HealthNote> DiagnoseAgent(const AgentStatus& status,
                                      std::vector<HealthNote> notes = {});

// KEY_SPLIT, if hosts that seem down answer over TLS with another cluster key.
std::optional<HealthNote> FindKeySplit(const AgentStatus& status);
// Whether the member's latest key mismatch showed a key that this node has replaced.
bool UsesFormerKey(const AgentStatus& status, const std::string& member);

// Whether the node has seen another member since it started. That member may be gone.
bool HasMetOthers(const NodeView& view);
// Whether the node has a seed address other than its own.
bool HasContacts(const NodeView& view);

// Whether this host no longer has an address that the node advertises.
bool HasLostAddress(const AgentStatus& status);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_MEMBER_HEALTH_H_
