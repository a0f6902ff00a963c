// Watchers of member state and services, for Node::WatchState and SimCluster::WatchState.
//
//   auto subscription = node->WatchState(sotto::WatchService("web", [](const auto& instances) {}));
//
// A watcher compares the newest snapshot with the last one that it saw. A slow watcher therefore
// skips intermediate values, and it needs no queue.
// Ownership: a watcher owns its callback. Use each watcher for one subscription.
// Threads: one call at a time. Errors: none.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_STATE_WATCH_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_STATE_WATCH_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "sotto/cluster_state.h"
#include "sotto/document.h"

namespace sotto {

// Gets the current snapshot first, and then a newer one after any change, readiness included.
using StateWatcher = std::function<void(const ClusterStateRef&)>;

// When a member dies or leaves, its keys appear in `unset`. When it returns, they appear in `set`.
struct StateChange {
  std::string member;
  uint64_t version = 0;  // 0 if the member has no visible document
  StateEntries set;
  std::vector<std::string> unset;
};

// Watches the keys that match `prefix` (MatchesStatePrefix). The first call comes when the node is
// ready, and lists all matching keys, which may be none. Changes are sorted by member.
StateWatcher WatchPrefix(std::string prefix,
                         std::function<void(const std::vector<StateChange>&)> callback);

// Watches ClusterState::Instances(service, filter). The first call comes when the node is ready.
// A later call comes only when that list changes.
StateWatcher WatchService(std::string service,
                          std::function<void(const std::vector<ServiceInstance>&)> callback,
                          InstanceFilter filter = InstanceFilter::kServed);

// What changed between two snapshots of one node. It does not read unchanged documents.
std::vector<StateChange> StateChangesBetween(const ClusterState& before, const ClusterState& after,
                                             const std::string& prefix);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_STATE_WATCH_H_
