// Validates a change of a group's rule, and plans its entry for the cluster record.
//
// Ownership: values. Threads: pure functions. Errors: INVITATION_INVALID, INVITATIONS_FULL.
#ifndef SOTTO_GOSSIP_AGENT_GROUPS_RULE_CHANGE_H_
#define SOTTO_GOSSIP_AGENT_GROUPS_RULE_CHANGE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/pki/limited_groups.h"

namespace sotto {

struct RuleOutcome {
  GroupEntry entry;
  bool is_changed = false;
  std::vector<std::string> unconfirmed;    // members that have not stored the entry
  std::vector<std::string> not_enforcing;  // members that lack a required capability
};

// Returns `wanted` with the rule in canonical form, and with a version above the current entry's.
// An unchanged rule keeps its author and time.
absl::StatusOr<GroupEntry> PlanRuleChange(const ClusterRecord& record, GroupEntry wanted);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_GROUPS_RULE_CHANGE_H_
