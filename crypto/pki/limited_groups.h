// Reads limited groups from certificates and from the cluster record.
//
// Ownership: values. Threads: pure functions. Errors: none; an unreadable rule allows nothing.
#ifndef SOTTO_CRYPTO_PKI_LIMITED_GROUPS_H_
#define SOTTO_CRYPTO_PKI_LIMITED_GROUPS_H_

#include <string_view>

#include "crypto/pki/certificate.h"
#include "crypto/pki/cluster_record.h"
#include "gossip/base/group_rule.h"

namespace sotto {

// The kind of the record entries that hold rules. The subject is the group's name.
inline constexpr std::string_view kGroupRuleKind = "group-rule";

MemberGroup MemberGroupOf(const Certificate& certificate);
GroupRules GroupRulesOf(const ClusterRecord& record);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_LIMITED_GROUPS_H_
