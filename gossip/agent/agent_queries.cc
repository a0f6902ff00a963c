#include "gossip/agent/agent_queries.h"

#include <utility>

#include "absl/cleanup/cleanup.h"
#include "sotto/said.h"

namespace sotto {

void AgentQueries::Register(std::string topic, Handler handler) {
  const MutexLock lock(mutex_);
  routes_.emplace(std::move(topic), Route{std::move(handler), false});
}

void AgentQueries::RegisterDiskWork(std::string topic, Handler handler) {
  const MutexLock lock(mutex_);
  routes_.emplace(std::move(topic), Route{std::move(handler), true});
}

void AgentQueries::RegisterForLimited(std::string topic, Handler handler) {
  const MutexLock lock(mutex_);
  limited_routes_.emplace(std::move(topic), Route{std::move(handler), false});
}

void AgentQueries::Clear() {
  std::map<std::string, Route> removed;  // a handler's destructor may wait for the node
  std::map<std::string, Route> removed_limited;
  const MutexLock lock(mutex_);
  removed.swap(routes_);
  removed_limited.swap(limited_routes_);
  while (running_ > 0) finished_.wait(mutex_);
}

bool AgentQueries::UsesDisk(const ReceivedQuery& query) {
  if (query.is_from_limited) return false;
  const MutexLock lock(mutex_);
  const auto route = routes_.find(query.payload.substr(0, query.payload.find('\n')));
  // A starting agent may register the topic before the query is answered.
  return route == routes_.end() || route->second.uses_disk;
}

std::string AgentQueries::Answer(const ReceivedQuery& query) {
  const size_t end = query.payload.find('\n');
  if (end == std::string::npos) return {};
  const Handler* handler = nullptr;
  {
    const MutexLock lock(mutex_);
    const auto& routes = query.is_from_limited ? limited_routes_ : routes_;
    const auto route = routes.find(query.payload.substr(0, end));
    if (route == routes.end()) return {};
    handler = &route->second.handler;
    ++running_;
  }
  const absl::Cleanup finish = [this] {
    const MutexLock lock(mutex_);
    --running_;
    finished_.notify_all();
  };
  return (*handler)(query.from, query.payload.substr(end + 1));
}

}  // namespace sotto
