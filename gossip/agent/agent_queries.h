// Routes `_sotto/agent` queries, which daemons send to each other, to a handler by topic.
//
// The payload is "TOPIC\nBODY". An unknown topic gets an empty answer, and so does every such query
// to a bare Node. Every member can read queries, and answers are signed but not secret.
// Threads: safe. Handlers run as callbacks of the node, or one at a time as its disk work.
#ifndef SOTTO_GOSSIP_AGENT_AGENT_QUERIES_H_
#define SOTTO_GOSSIP_AGENT_AGENT_QUERIES_H_

#include <condition_variable>
#include <functional>
#include <map>
#include <string>

#include "gossip/base/mutex.h"
#include "sotto/node.h"

namespace sotto {

class AgentQueries {
 public:
  // `from` is the name in the sender's certificate. Returns the answer, at most about 1,000 bytes.
  using Handler = std::function<std::string(const std::string& from, const std::string& body)>;

  // A topic is registered once. The handler must be thread-safe, and must not use the disk.
  void Register(std::string topic, Handler handler);
  void RegisterDiskWork(std::string topic, Handler handler);
  // A limited host reaches only these handlers. For any other topic it gets an empty answer.
  void RegisterForLimited(std::string topic, Handler handler);
  // Waits for the running handlers. No handler is called afterwards.
  void Clear();
  // For NodeOptions::on_agent_query.
  std::string Answer(const ReceivedQuery& query);
  // For InternalNodeOptions::agent_query_uses_disk.
  bool UsesDisk(const ReceivedQuery& query);

 private:
  struct Route {
    Handler handler;
    bool uses_disk = false;
  };

  Mutex mutex_;  // never held while a handler runs, because the node's thread takes it
  std::map<std::string, Route> routes_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Route> limited_routes_ ABSL_GUARDED_BY(mutex_);
  int running_ ABSL_GUARDED_BY(mutex_) = 0;
  std::condition_variable_any finished_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_AGENT_QUERIES_H_
