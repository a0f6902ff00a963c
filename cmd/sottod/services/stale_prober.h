// Probes the last served instances while this node has no contact with the cluster. Gossip cannot
// tell a blocked gossip port from the loss of all other hosts, but a connection to a backend can.
//
// Ownership: the agent outlives it. It has a thread only while the node is cut off.
// Threads: one thread calls Update, and any may call Current and State. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_STALE_PROBER_H_
#define SOTTO_CMD_SOTTOD_SERVICES_STALE_PROBER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "cmd/sottod/services/check_thread.h"
#include "cmd/sottod/services/last_served_file.h"
#include "cmd/sottod/services/stale_set.h"
#include "gossip/node.h"

namespace sotto {

class Agent;

class StaleProber {
 public:
  // `excluded` has service names, or "*". `on_change` runs on any thread and must not block.
  // `was_alone`: no other member was alive when this node stopped.
  StaleProber(Agent& agent, std::vector<std::string> excluded, bool was_alone,
              std::function<void()> on_change);
  // Stores the instances for the next start.
  ~StaleProber();
  StaleProber(const StaleProber&) = delete;
  StaleProber& operator=(const StaleProber&) = delete;

  // Call it after each membership event, and every few seconds.
  void Update();
  StaleSetRef Current() const;
  // The node's state. It is marked as ready while StaleSet::is_served_early is set.
  ClusterStateRef State() const;

 private:
  using Clock = std::chrono::steady_clock;

  // Returns whether a member that was visible recently, or before the start, is not visible now.
  bool TrackMembers(Clock::time_point now, bool is_cut_off);
  void Store();
  bool MayServeEarly() const;
  bool MayBeStale(const ServiceInstance& instance) const;
  std::vector<ServiceInstance> Candidates() const;
  std::vector<ServiceInstance> Restored() const;
  Clock::time_point Probe(const CheckThread& thread);
  void Publish(StaleSetRef next);

  Agent& agent_;
  const Node& node_;
  const std::vector<std::string> excluded_;
  const bool was_alone_;
  const std::function<void()> on_change_;
  bool was_cut_off_ = false;
  Clock::time_point probe_until_;
  const Clock::time_point started_ = Clock::now();
  Clock::time_point stored_at_;
  uint64_t stored_revision_ = 0;
  bool is_list_final_ = false;  // the stored list cannot change before the next revision
  LastServedFile file_;

  mutable std::mutex mutex_;                               // for the next three
  std::map<std::string, Clock::time_point> last_visible_;  // by member
  std::vector<ServiceInstance> restored_;  // from the file, until their members return
  StaleSetRef current_;

  std::unique_ptr<CheckThread> thread_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_STALE_PROBER_H_
