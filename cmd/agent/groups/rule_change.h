// The result of a change of a group's rule. It is a plain value.
#ifndef SOTTO_CMD_AGENT_GROUPS_RULE_CHANGE_H_
#define SOTTO_CMD_AGENT_GROUPS_RULE_CHANGE_H_

#include <string>
#include <vector>

#include "crypto/pki/limited_groups.h"

namespace sotto {

struct RuleOutcome {
  GroupEntry entry;
  bool is_changed = false;
  std::vector<std::string> unconfirmed;    // members that have not stored the entry
  std::vector<std::string> not_enforcing;  // members of earlier releases
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_GROUPS_RULE_CHANGE_H_
