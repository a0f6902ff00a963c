#include "gossip/agent/groups/rule_change.h"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "absl/strings/str_cat.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"
#include "sotto/member.h"

namespace sotto {
namespace {

// A full record drops an entry, which could lift a limit. The margin is for concurrent issuers.
constexpr size_t kGroupEntriesMax = 200;
static_assert(kGroupEntriesMax < ClusterRecord::kEntriesPerKindMax);

absl::Status InvalidRuleChange(const std::string& message) {
  return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kInvitationInvalid, message);
}

}  // namespace

absl::StatusOr<GroupEntry> PlanRuleChange(const ClusterRecord& record, GroupEntry wanted) {
  if (!IsValidClusterName(wanted.group) || wanted.group.size() > kLimitedGroupBytesMax ||
      DecodeGroup(wanted.group).requires_rule) {
    return InvalidRuleChange(
        absl::StrCat("a rule needs a group name of 1 to ", kLimitedGroupBytesMax,
                     " characters from A-Z a-z 0-9 . _ - that does not end in ",
                     std::string(kLimitedGroupSuffix)));
  }
  if (wanted.group == kPresharedIssuersGroup) {
    return InvalidRuleChange(
        "the hosts of the issuer secret get the CA key, so no rule can limit them");
  }
  if (!wanted.allow.empty()) {
    std::string error;
    const std::optional<GroupRule> rule = GroupRule::Parse(wanted.allow, &error);
    if (!rule) return InvalidRuleChange("invalid rule: " + error);
    wanted.allow = rule->Text();
  }
  const std::optional<GroupEntry> current = FindGroupEntry(record, wanted.group);
  if (!current) {
    if (record.Entries(kGroupRuleKind).size() < kGroupEntriesMax) return wanted;
    return AdvisedError(absl::StatusCode::kResourceExhausted, codes::kInvitationsFull,
                        absl::StrCat("the cluster has rules for ", kGroupEntriesMax,
                                     " groups. Reuse a group from `sotto invite --rules`"));
  }
  GroupEntry next = current->allow == wanted.allow ? *current : wanted;
  next.version = std::max(wanted.version, std::min<int64_t>(current->version, INT64_MAX - 1) + 1);
  return next;
}

}  // namespace sotto
