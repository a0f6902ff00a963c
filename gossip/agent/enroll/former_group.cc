#include "gossip/agent/enroll/former_group.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/admission_entries.h"
#include "crypto/pki/limited_groups.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/agent/enroll/name_reuse.h"
#include "gossip/base/error_details.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Whether the record shows no later host of the name.
bool IsLastHostOfName(const ClusterRecord& record, const std::string& name, int64_t admitted_ms) {
  const int64_t until_ms = std::max(ReplacedUntilMs(record, name), SupersededUntilMs(record, name));
  return admitted_ms >= 0 && (until_ms == 0 || admitted_ms > until_ms);
}

// For a name whose last certificate is unknown.
bool MayHaveBeenLimited(const FormerHost& host, const ClusterRecord& record) {
  const auto has_rule = [](const GroupEntry& entry) { return !entry.allow.empty(); };
  // A limited host cannot be an issuer.
  const auto was_issuer = [&](const IssuerEntry& issuer) {
    return issuer.name == host.name && issuer.state == IssuerState::kActive &&
           IsLastHostOfName(record, host.name, issuer.admitted_ms);
  };
  const bool is_new_name = !host.is_remembered && record.evictions().UntilMs(host.name) == 0 &&
                           SupersededUntilMs(record, host.name) == 0;
  return !is_new_name && std::ranges::any_of(GroupEntries(record), has_rule) &&
         std::ranges::none_of(IssuerEntries(record), was_issuer);
}

absl::Status GroupRefusal(const std::string& message) {
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kGroupRulesNotEnforced, message);
}

}  // namespace

absl::Status CheckHostGroup(const InviteParams& params, const ClusterRecord& record) {
  if (!params.host_group) return absl::OkStatus();
  const auto invalid = [](const std::string& message) {
    return AdvisedError(absl::StatusCode::kInvalidArgument, codes::kInvitationInvalid, message);
  };
  if (params.name.empty()) return invalid("only a token for a node name can state a host's group");
  if (params.host_group->empty() || FindGroupEntry(record, *params.host_group)) {
    return absl::OkStatus();
  }
  return invalid(
      "no limited group has that name. `sotto invite --rules` lists them. For a host in any other "
      "group, use --no-group");
}

absl::StatusOr<GroupMark> MarkOfFormerHost(const FormerHost& host, const ClusterRecord& record) {
  const GroupRules rules = GroupRulesOf(record);
  const auto has_limit = [&](const GroupMark& one) {
    return !rules.Allows({one.group, one.is_limited}, Permission::kAdminister);
  };
  // A later certificate without the limit may come from an issuer that had lost the group.
  const bool uses_report = host.reported && AdmittedMs(*host.reported) > host.admitted_ms &&
                           (has_limit(GroupMarkOf(*host.reported)) || !has_limit(host.mark));
  const GroupMark mark = uses_report ? GroupMarkOf(*host.reported) : host.mark;
  const bool is_known = IsLastHostOfName(
      record, host.name, uses_report ? AdmittedMs(*host.reported) : host.admitted_ms);
  const bool is_limited = has_limit(mark);
  if (host.stated_group && *host.stated_group != mark.group) {
    if (is_known && is_limited) {
      return GroupRefusal(
          absl::StrCat(host.name, " is in the limited group ", mark.group,
                       ", but the token says otherwise. Create a token with `sotto invite ",
                       host.name, "`, which keeps that group"));
    }
    if (host.stated_group->empty()) return GroupMark();
    return GroupMark{.group = *host.stated_group, .is_limited = true};
  }
  if (host.stated_group || is_known || is_limited || !host.needs_group ||
      !MayHaveBeenLimited(host, record)) {
    return mark;
  }
  return GroupRefusal(absl::StrCat("the issuer does not know whether the former host ", host.name,
                                   " was in a limited group. Create a token with `sotto invite ",
                                   host.name, " --host-group GROUP`, or with `sotto invite ",
                                   host.name, " --no-group` if it was in none"));
}

}  // namespace sotto
