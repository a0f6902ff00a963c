// The parts of `sotto invite` that show and change the rules of limited groups.
//
// Threads: none. Errors: the commands return an exit code, or an error for Verb::Run to print.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_GROUP_RULES_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_GROUP_RULES_H_

#include <string>

#include "absl/status/status.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/cost_prompt.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

// USAGE unless `text`, the value of `option`, is a valid rule.
absl::Status CheckRuleOption(const std::string& option, const std::string& text);
// A sentence for the operator. An empty `allow` means no limit.
std::string DescribeGroupRule(const std::string& group, const std::string& allow);
// False if the rule would stop running work, and the user declines.
bool ConfirmGroupRule(CostPrompt& cost, const ApiClient& client, const std::string& group,
                      const std::string& allow);

absl::StatusOr<int> ListGroupRules(Context& context, const ApiClient& client);
absl::StatusOr<int> SetGroupRule(Context& context, const ApiClient& client,
                                 const api::GroupRuleRequest& request);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_GROUP_RULES_H_
