// Collects the settings and secrets that this node sends to a joining host.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_JOIN_SECRETS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_JOIN_SECRETS_H_

#include "absl/status/statusor.h"
#include "gossip/agent/enroll/join_bundle.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/access_removals.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "sotto/agent_config.h"

namespace sotto {

// With a shared database server, the result has its URL without a password, and the host reads the
// key there. Otherwise it has the key and its KEK. FAILED_PRECONDITION KEY_MISSING.
// ISSUER_NOT_SYNCED: the host would not get the current key from the server. Blocks on `database`.
// While `access` withholds the key from the server, the result has the key too.
absl::StatusOr<JoinBundle> CollectJoinSecrets(const AgentConfig& config,
                                              const LocalKeyring& keyring, Database& database,
                                              const Roster& roster,
                                              AccessRemovals* access = nullptr);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_JOIN_SECRETS_H_
