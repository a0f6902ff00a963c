#include "crypto/pki/limited_groups.h"

#include "crypto/pki/authority.h"

namespace sotto {

MemberGroup MemberGroupOf(const Certificate& certificate) {
  return {.name = GroupMarkOf(certificate).group};
}

GroupRules GroupRulesOf(const ClusterRecord& record) {
  GroupRules rules;
  for (const RecordEntry& entry : record.Entries(kGroupRuleKind)) {
    rules.Set(entry.subject, GroupRule::ParseKnownItems(entry.value));
  }
  return rules;
}

}  // namespace sotto
