// Asks the cluster a query and waits for what its members answer.
//
// Threads: any that may block so long, so neither a callback nor one that runs an io_context of the
// node's. Ownership: all is borrowed for the call. Errors: those of Node::Query.
#ifndef SOTTO_GOSSIP_NODE_ASK_AND_WAIT_H_
#define SOTTO_GOSSIP_NODE_ASK_AND_WAIT_H_

#include <chrono>
#include <cstdint>
#include <stop_token>

#include "absl/status/status.h"
#include "gossip/node.h"

namespace sotto {

// `params.timeout`, plus up to 5 s in which a large cluster spreads its answers (decision 0039).
std::chrono::milliseconds ExtendedTimeout(const NodeView& view, const QueryParams& params);

// What happens with the time that ExtendedTimeout adds.
enum class ExtraTime : uint8_t {
  kAwaited,     // the caller waits for it
  kNotAwaited,  // the query stays open for it, but the caller has a deadline of its own
  kNone,        // none is added, because the user chose the timeout
};

// Returns when all have answered or `params.timeout`, which has to be set, and the extra time have
// passed. `on_answer` is called for each answer, one at a time on a thread of the node's, and never
// after the return. No acks are asked for. Whoever requests `stop` ends the wait.
absl::Status AskAndWait(Node& node, QueryParams params, const QueryReplyCallback& on_answer,
                        const std::stop_token& stop = {}, ExtraTime extra = ExtraTime::kAwaited);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_ASK_AND_WAIT_H_
