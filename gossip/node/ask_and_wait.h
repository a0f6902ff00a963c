// Sends the agent's queries: waits for the node's send budget, and then for the answers.
//
// Threads: it blocks, so do not call it from a callback or a thread that runs the node's
// io_context. Ownership: arguments are borrowed for the call. Errors: those of Node::Query.
#ifndef SOTTO_GOSSIP_NODE_ASK_AND_WAIT_H_
#define SOTTO_GOSSIP_NODE_ASK_AND_WAIT_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <stop_token>

#include "absl/status/status.h"
#include "sotto/node.h"

namespace sotto {

// Whether so many members are live that they spread their answers over time (decision 0039).
bool IsLargeCluster(const NodeView& view);

// `params.timeout`, plus up to 5 s for far members and for a large cluster (decision 0039).
std::chrono::milliseconds ExtendedTimeout(const NodeView& view, const QueryParams& params);

// UNAVAILABLE NODE_NOT_READY, for a call that stopped waiting because the node is shutting down.
absl::Status StoppingError();

// Returns false, without waiting further, if the caller should give up.
using SleepFunction = std::function<bool(std::chrono::milliseconds)>;
SleepFunction SleepUnlessStopped(std::stop_token stop);

// Calls `send`, which sends one query or event. While the budget refuses it, the call is repeated
// for up to 2 s. An error means that nothing was sent.
absl::Status SendWithinBudget(const std::function<absl::Status()>& send,
                              const SleepFunction& pause);

// Node::Query through SendWithinBudget. It does not wait for the answers.
absl::Status StartQuery(Node& node, const QueryParams& params, const QueryReplyCallback& on_reply,
                        const QueryEndCallback& on_end, const std::stop_token& stop = {});

// What happens with the time that ExtendedTimeout adds.
enum class ExtraTime : uint8_t {
  kAwaited,     // the caller waits for it
  kNotAwaited,  // the query stays open for it, but the caller does not wait for it
  kNone,        // none is added, because the user chose the timeout
};

// Returns when all members have answered, or when `params.timeout` and the extra time have passed.
// The caller must set that timeout. A thread of the node calls `on_answer` for one answer at a
// time, and never after the return. The query requests no acks. A request on `stop` ends the wait.
absl::Status AskAndWait(Node& node, QueryParams params, const QueryReplyCallback& on_answer,
                        const std::stop_token& stop = {}, ExtraTime extra = ExtraTime::kAwaited);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_ASK_AND_WAIT_H_
