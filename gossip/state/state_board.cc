#include "gossip/state/state_board.h"

namespace sotto {

void StateBoard::Put(const StateDocument& document) {
  const std::lock_guard lock(changes_mutex_);
  changes_[document.member] = document;
}

void StateBoard::SetReady() {
  const std::lock_guard lock(changes_mutex_);
  is_ready_ = true;
}

ClusterStateRef StateBoard::Snapshot() {
  const std::lock_guard lock(snapshot_mutex_);
  ClusterState::Changes changes;
  bool is_ready = false;
  {
    const std::lock_guard changes_lock(changes_mutex_);
    changes.swap(changes_);
    is_ready = is_ready_;
  }
  if (!changes.empty() || is_ready != snapshot_->ready()) {
    snapshot_ = snapshot_->With(changes, is_ready);
  }
  return snapshot_;
}

}  // namespace sotto
