// Probes the last served instances while this node has no contact with the cluster. Gossip cannot
// tell a blocked gossip port from the loss of all other hosts, but a connection to a backend can.
//
// Ownership: the agent outlives it. It has a thread only while the node is cut off.
// Threads: one thread calls Update, and any may call Current. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_STALE_PROBER_H_
#define SOTTO_CMD_SOTTOD_SERVICES_STALE_PROBER_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "cmd/sottod/services/check_thread.h"
#include "cmd/sottod/services/stale_set.h"
#include "gossip/node.h"

namespace sotto {

class Agent;

class StaleProber {
 public:
  // `excluded` has service names, or "*". `on_change` runs on any thread and must not block.
  StaleProber(Agent& agent, std::vector<std::string> excluded, std::function<void()> on_change);

  // Call it after each membership event, and every few seconds.
  void Update();
  StaleSetRef Current() const;

 private:
  using Clock = std::chrono::steady_clock;

  StaleSet Candidates() const;
  Clock::time_point Probe(const CheckThread& thread);
  void Publish(StaleSetRef next);

  Agent& agent_;
  const Node& node_;
  const std::vector<std::string> excluded_;
  const std::function<void()> on_change_;
  bool was_cut_off_ = false;
  Clock::time_point probe_until_;

  mutable std::mutex mutex_;                               // for the next two
  std::map<std::string, Clock::time_point> last_visible_;  // by member
  StaleSetRef current_;

  std::unique_ptr<CheckThread> thread_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_STALE_PROBER_H_
