// Collects the protocol's state changes and turns them into snapshots on demand.
//
// A change costs one map insertion. The reader builds the snapshot, so a burst of changes is
// handled once, and not on the protocol's thread.
// Ownership: snapshots may outlive it. Threads: any. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_STATE_BOARD_H_
#define SOTTO_GOSSIP_STATE_STATE_BOARD_H_

#include <memory>
#include <mutex>
#include <optional>

#include "sotto/cluster_state.h"
#include "sotto/document.h"

namespace sotto {

class StateBoard {
 public:
  void Put(const StateDocument& document);
  void SetReady(bool is_ready);
  void SetStale(StaleSet stale);
  // It parses service records and can wait for another reader. Never call it with the node's lock.
  ClusterStateRef Snapshot();

 private:
  std::mutex snapshot_mutex_;  // guards snapshot_; taken first
  ClusterStateRef snapshot_ = std::make_shared<const ClusterState>();
  std::mutex changes_mutex_;  // guards the rest
  ClusterState::Changes changes_;
  std::optional<StaleSet> stale_;
  bool is_ready_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_STATE_BOARD_H_
