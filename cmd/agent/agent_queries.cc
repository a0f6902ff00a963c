#include "cmd/agent/agent_queries.h"

#include <utility>

#include "gossip/base/status_macros.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/protocol/said.h"

namespace sotto {

void AgentQueries::Register(std::string topic, Handler handler) {
  const MutexLock lock(mutex_);
  handlers_[std::move(topic)] = std::move(handler);
}

void AgentQueries::Clear() {
  const MutexLock lock(mutex_);
  handlers_.clear();
}

std::string AgentQueries::Answer(const ReceivedQuery& query) {
  const size_t end = query.payload.find('\n');
  if (end == std::string::npos) return {};
  const MutexLock lock(mutex_);
  const auto handler = handlers_.find(query.payload.substr(0, end));
  if (handler == handlers_.end()) return {};
  return handler->second(query.from, query.payload.substr(end + 1));
}

absl::StatusOr<std::map<std::string, std::string>> AskAgents(Node& node, std::string_view topic,
                                                             std::string_view body,
                                                             std::vector<std::string> names,
                                                             std::chrono::milliseconds timeout,
                                                             const std::stop_token& stop) {
  QueryParams ask;
  ask.name = std::string(kAgentQueryName);
  ask.payload = std::string(topic) + "\n" + std::string(body);
  ask.filter.names = std::move(names);
  ask.timeout = timeout;
  std::map<std::string, std::string> answers;
  SOTTO_RETURN_IF_ERROR(AskAndWait(
      node, std::move(ask), [&](const QueryReply& reply) { answers[reply.from] = reply.payload; },
      stop));
  return answers;
}

}  // namespace sotto
