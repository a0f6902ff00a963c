// Asks another member to ping this node. A node cannot test its own inbound firewall, because its
// own connections and their replies pass a stateful one.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_REVERSE_PING_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_REVERSE_PING_H_

#include <chrono>
#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_queries.h"
#include "sotto/node.h"

namespace sotto {

// Node::Ping.
using PingFunction = std::function<absl::StatusOr<PingResult>(const std::string& member,
                                                              std::chrono::milliseconds timeout)>;
// Node::Ping, with a longer timeout for a far member.
PingFunction PingAtAnyDistance(Node* node);

// Answers such requests until `queries` is cleared, which waits for a ping in progress. `ping` runs
// on a dedicated thread, one call at a time, so that it does not delay the node's callbacks.
void ServeReversePings(PingFunction ping, AgentQueries* queries);

// Blocks. The member waits 2 s for its ping, and longer if it is far. `timeout` should exceed that.
// DEADLINE_EXCEEDED PING_UNANSWERED: the member sent no result. Also the codes of Node::Query.
absl::StatusOr<PingResult> AskForReversePing(Node& node, std::string_view member,
                                             std::chrono::milliseconds timeout,
                                             const std::stop_token& stop);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_REVERSE_PING_H_
