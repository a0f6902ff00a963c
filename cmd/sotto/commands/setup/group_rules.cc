#include "cmd/sotto/commands/setup/group_rules.h"

#include <vector>

#include "cmd/sotto/complaint.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/status_macros.h"
#include "sotto/group_rule.h"

namespace sotto::cli {

absl::Status CheckRuleOption(const std::string& option, const std::string& text) {
  std::string error;
  if (GroupRule::Parse(text, &error)) return absl::OkStatus();
  return UsageStatus(option + ": " + error,
                     "Write a rule such as 'service:web,lock:web-*', or 'none'.");
}

std::string DescribeGroupRule(const std::string& group, const std::string& allow) {
  if (allow.empty()) return "The group " + group + " is not limited.";
  return "All hosts of the group " + group + " are limited by the rule \"" + allow + "\".";
}

bool ConfirmGroupRule(CostPrompt& cost, const ApiClient& client, const std::string& group,
                      const std::string& allow) {
  return allow.empty() || cost.Confirm(client, {.group = group, .allow = allow},
                                       "Apply the rule to all hosts of the group?");
}

absl::StatusOr<int> ListGroupRules(Context& context, const ApiClient& client) {
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kGetGroups));
  const std::vector<api::Group>& rows = envelope.data;
  const auto rule = [](const api::Group& row) {
    return row.allow.empty() ? "unlimited" : row.allow;
  };
  ListView view;
  view.fields = {{"GROUP", Cells(rows, &api::Group::group)},
                 {"ALLOW", Cells(rows, rule)},
                 {"CHANGED", Cells(rows, &api::Group::changed_at)},
                 {"BY", Cells(rows, &api::Group::changed_by)}};
  view.empty = "No group is limited.";
  return PrintList(context, envelope.json, view);
}

absl::StatusOr<int> SetGroupRule(Context& context, const ApiClient& client,
                                 const api::GroupRuleRequest& request) {
  CostPrompt cost(context);
  if (!ConfirmGroupRule(cost, client, request.group, request.allow)) {
    return context.Fail(context.NotConfirmed());
  }
  SOTTO_ASSIGN_OR_RETURN(const auto envelope, client.Call(api::kPostGroup, request));
  const api::GroupRuleSet& data = envelope.data;
  cost.Print(data.warnings);
  const int exit = PrintDone(context, envelope, DescribeGroupRule(data.group, data.allow));
  if (!data.not_enforcing.empty()) {
    context.Note("Members of an unsupported release may not enforce the rule. Upgrade " +
                 JoinWords(data.not_enforcing) + ".");
  }
  if (data.unconfirmed.empty()) return exit;
  context.Note("Not confirmed by " + JoinWords(data.unconfirmed) +
               ". The other members already apply the change. Run the command again to check. "
               "If you do not trust a host that stays silent, evict it.");
  return kExitPartial;
}

}  // namespace sotto::cli
