// Reads limited groups from certificates and from the cluster record.
//
// Ownership: values. Threads: pure functions. Errors: none; an unreadable rule allows nothing.
#ifndef SOTTO_CRYPTO_PKI_LIMITED_GROUPS_H_
#define SOTTO_CRYPTO_PKI_LIMITED_GROUPS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/certificate.h"
#include "sotto/cluster_record.h"
#include "sotto/group_rule.h"

namespace sotto {

// The kind of the record entries that hold rules. The subject is the group's name.
inline constexpr std::string_view kGroupRuleKind = "group-rule";

// Tokens and certificates mark a limited group with a suffix to its name (decision 0058). The name
// and the suffix have at most 40 characters together.
inline constexpr std::string_view kLimitedGroupSuffix = "._rule";
inline constexpr size_t kLimitedGroupBytesMax = 40 - kLimitedGroupSuffix.size();
std::string EncodeGroup(const MemberGroup& group);
MemberGroup DecodeGroup(std::string_view text);

struct GroupEntry {
  std::string group;
  std::string allow;  // the rule's text; empty if the limit was lifted
  int64_t version = 0;
  std::string changed_by = {};
  int64_t changed_unix_s = 0;
};
RecordEntry ToRecordEntry(const GroupEntry& entry);
// Sorted by group.
std::vector<GroupEntry> GroupEntries(const ClusterRecord& record);
std::optional<GroupEntry> FindGroupEntry(const ClusterRecord& record, std::string_view group);
bool HasGroupRule(const ClusterRecord& record, std::string_view group);

MemberGroup MemberGroupOf(const Certificate& certificate);
GroupRules GroupRulesOf(const ClusterRecord& record);
bool IsLimitedHost(const ClusterRecord& record, const Certificate& certificate);
// Whether the certificate's group has a rule, and the certificate does not say so.
bool LacksRuleMark(const ClusterRecord& record, const Certificate& certificate);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_LIMITED_GROUPS_H_
