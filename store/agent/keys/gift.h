// What a host that joins is given of this node's settings and secrets.
#ifndef SOTTO_STORE_AGENT_KEYS_GIFT_H_
#define SOTTO_STORE_AGENT_KEYS_GIFT_H_

#include "absl/status/statusor.h"
#include "store/agent/agent_config.h"
#include "store/enroll/cluster_gift.h"
#include "store/keys/key_agent.h"

namespace sotto {

// Where all share a database server, its URL, in which no password stands: the key is there. Else
// the key itself, and the KEK that is to wrap it. FAILED_PRECONDITION KEY_MISSING.
// ISSUER_NOT_SYNCED: the host would not get the current key from the server. Blocks on `database`.
absl::StatusOr<ClusterGift> GiftOf(const AgentConfig& config, const KeyAgent& agent,
                                   Database& database);

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_KEYS_GIFT_H_
