// Changes the rules of limited groups, and reports limits that cannot hold.
// The node reads the rules from its own record and enforces them (decision 0058).
//
// Threads: safe. All methods wait for the node, and Set also waits for the members.
// Ownership: the environment and the roster are borrowed. Errors: statuses with codes.
#ifndef SOTTO_GOSSIP_AGENT_GROUPS_GROUP_KEEPER_H_
#define SOTTO_GOSSIP_AGENT_GROUPS_GROUP_KEEPER_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/certs/cert_context.h"
#include "gossip/agent/enroll/token_desk.h"
#include "gossip/agent/groups/rule_change.h"
#include "gossip/agent/hosts/roster.h"
#include "sotto/health_note.h"

namespace sotto {

class GroupKeeper {
 public:
  using Names = std::vector<std::string>;

  GroupKeeper(CertContext context, const Roster* roster, std::function<Names()> lock_voters);

  // Creates a token, and sets the rule in `params` with it.
  // GROUP_HOST_PRIVILEGED; codes of PlanRuleChange and TokenDesk::Create.
  absl::StatusOr<InviteToken> Invite(TokenDesk& tokens, const InviteParams& params);
  // Sets the rule of a known group. An empty `allow` lifts the limit.
  // NO_ISSUER, GROUP_HOST_PRIVILEGED, TOKEN_UNKNOWN, STATE_UNWRITABLE; codes of PlanRuleChange.
  absl::StatusOr<RuleOutcome> Set(const std::string& group, const std::string& allow);
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  absl::StatusOr<std::string> Sign(const std::string& group, const std::string& allow) const;
  GroupEntry Current(const std::string& group) const;
  void ReportIfChanged(const std::string& group, const std::string& former);
  // The issuers and the lock voters that `rules` limit.
  std::vector<HealthNote> FindPrivileged(const GroupRules& rules) const;
  bool IsKnown(const std::string& group) const;
  absl::StatusOr<Names> Spread(const std::string& line);

  const CertContext context_;
  AgentEnv& env_ = *context_.env;
  const Roster& roster_;
  const std::function<Names()> lock_voters_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_GROUPS_GROUP_KEEPER_H_
