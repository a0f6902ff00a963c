// The error that a limited host returns for a call that its group's rule forbids.
//
// Ownership: values. Threads: a pure function.
#ifndef SOTTO_GOSSIP_BASE_GROUP_REFUSAL_H_
#define SOTTO_GOSSIP_BASE_GROUP_REFUSAL_H_

#include <string_view>

#include "absl/status/status.h"
#include "sotto/group_rule.h"

namespace sotto {

// GroupRules::Allows for this host, as a status: PERMISSION_DENIED NOT_PERMITTED.
// With kAdminister, `name` describes the action, such as "change the lock voters".
absl::Status CheckGroupRule(const GroupRules& rules, const MemberGroup& group,
                            Permission permission, std::string_view name);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_GROUP_REFUSAL_H_
