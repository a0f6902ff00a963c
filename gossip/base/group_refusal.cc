#include "gossip/base/group_refusal.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"

namespace sotto {

absl::Status CheckGroupRule(const GroupRules& rules, const MemberGroup& group,
                            Permission permission, std::string_view name) {
  if (rules.Allows(group, permission, name)) return absl::OkStatus();
  const bool is_grantable = permission != Permission::kAdminister;
  return AdvisedError(
      absl::StatusCode::kPermissionDenied, codes::kNotPermitted,
      absl::StrCat("this host may not ",
                   is_grantable ? absl::StrCat("use ", std::string(ToString(permission)), ":") : "",
                   std::string(name), ", because its group \"", group.name,
                   "\" is limited by the rule \"", rules.RuleOf(group)->Text(), "\". ",
                   is_grantable
                       ? "To replace the whole rule, run this on an issuer: sotto invite --group " +
                             group.name + " --no-token --allow RULE"
                       : "Do this on a host that is not limited"));
}

}  // namespace sotto
