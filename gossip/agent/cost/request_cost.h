// Works out what a request would cost the cluster: lock voters, the last CA key, or the instances
// and locks that a group rule withdraws. The admin API, the CLI and the library all use it.
// The result is this node's view at one moment, and reserves nothing.
//
// Threads: any but the node's own. CostOf waits up to 3 s for the voters, for each change.
// Ownership: plain values. Errors: CONFIRMATION_NEEDED.
#ifndef SOTTO_GOSSIP_AGENT_COST_REQUEST_COST_H_
#define SOTTO_GOSSIP_AGENT_COST_REQUEST_COST_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "sotto/health_note.h"

namespace sotto {

struct AgentParts;

// Empty fields change nothing.
struct PlannedChange {
  std::string evict{};
  bool leave = false;
  bool delete_ca_key = false;  // this node's
  std::vector<std::string> voters{};
  std::string group{};
  std::string allow{};       // the new rule of `group`
  bool skip_voters = false;  // for `evict` and `leave`: the caller has checked the voters
};

// A warning is red if the change stops running work, and yellow otherwise.
std::vector<HealthNote> CostOf(const AgentParts& parts, const PlannedChange& change);

// Refuses a strict request that has any warning.
absl::Status CheckCost(const std::vector<HealthNote>& warnings, bool is_strict);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_COST_REQUEST_COST_H_
