// Routes `_sotto/agent` queries, which daemons send to each other, to a handler by topic.
//
// The payload is "TOPIC\nBODY". An unknown topic gets an empty answer, and so does every such query
// on an earlier release. Every member can read queries, and answers are signed but not secret.
// Threads: safe. Handlers run as callbacks of the node: one at a time, and they may block briefly.
#ifndef SOTTO_CMD_AGENT_AGENT_QUERIES_H_
#define SOTTO_CMD_AGENT_AGENT_QUERIES_H_

#include <chrono>
#include <functional>
#include <map>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/base/mutex.h"
#include "gossip/node.h"

namespace sotto {

class AgentQueries {
 public:
  // `from` is the name in the sender's certificate. Returns the answer, at most about 1,000 bytes.
  using Handler = std::function<std::string(const std::string& from, const std::string& body)>;

  void Register(std::string topic, Handler handler);
  // Waits for a running handler. No handler is called afterwards.
  void Clear();
  // For NodeOptions::on_agent_query.
  std::string Answer(const ReceivedQuery& query);

 private:
  Mutex mutex_;  // held while a handler runs
  std::map<std::string, Handler> handlers_ ABSL_GUARDED_BY(mutex_);
};

// Asks the members in `names` (empty: all live members, this node included) and returns their
// answers by name. Blocks, so do not call it from a handler. Codes of Node::Query.
absl::StatusOr<std::map<std::string, std::string>> AskAgents(Node& node, std::string_view topic,
                                                             std::string_view body,
                                                             std::vector<std::string> names,
                                                             std::chrono::milliseconds timeout,
                                                             const std::stop_token& stop = {});

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_AGENT_QUERIES_H_
