// Reads and writes group rules in the state directory, for the moments when no node holds them.
//
// Threads: plain functions that block on the disk. Errors: statuses with codes.
#ifndef SOTTO_GOSSIP_AGENT_GROUPS_STORED_RULES_H_
#define SOTTO_GOSSIP_AGENT_GROUPS_STORED_RULES_H_

#include <sys/types.h>

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/agent/agent_env.h"
#include "sotto/agent_config.h"

namespace sotto {

// NOT_PERMITTED if this host's files say that it is limited. `action` is as in CheckGroupRule, and
// `also_owner` as in FileRules. A host without a readable certificate is not limited.
absl::Status CheckHostUnlimited(const AgentConfig& config, std::optional<uid_t> also_owner,
                                std::string_view action);

// Replacing a compromised CA empties the record. Before that, this function signs the rules with
// `ca`, and saves the certificates of the limited hosts so that a rejoin keeps their groups.
absl::Status StageGroupRules(AgentEnv& env, const std::string& state_dir, const PemPair& ca);
// Adds the staged rules to the record, and waits until it is stored. STATE_UNWRITABLE.
absl::Status InstallStagedGroupRules(AgentEnv& env, const std::string& state_dir);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_GROUPS_STORED_RULES_H_
