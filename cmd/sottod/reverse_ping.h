// Asks another member to ping this node. A node cannot test its own inbound firewall, because its
// own connections and their replies pass a stateful one.
#ifndef SOTTO_CMD_SOTTOD_REVERSE_PING_H_
#define SOTTO_CMD_SOTTOD_REVERSE_PING_H_

#include <chrono>
#include <string_view>

#include "absl/status/statusor.h"
#include "cmd/sottod/agent_queries.h"
#include "gossip/node.h"

namespace sotto {

// Answers such requests until `queries` is cleared. `node` must live until then.
void ServeReversePings(Node* node, AgentQueries* queries);

// Blocks. The member waits up to 2 s for its ping, so `timeout` should be longer.
// DEADLINE_EXCEEDED PING_UNANSWERED: the member sent no result. Also the codes of Node::Query.
absl::StatusOr<PingResult> AskForReversePing(Node& node, std::string_view member,
                                             std::chrono::milliseconds timeout);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_REVERSE_PING_H_
