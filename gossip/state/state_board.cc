#include "gossip/state/state_board.h"

#include <utility>

#include "gossip/state/cluster_state_internals.h"

namespace sotto {

void StateBoard::Put(const StateDocument& document) {
  // Without a reader, removals would pile up. A running reader takes them, so do not wait for it.
  std::unique_lock snapshot_lock(snapshot_mutex_, std::defer_lock);
  const bool is_unneeded =
      !document.entries && snapshot_lock.try_lock() &&
      ClusterStateInternals::FindDocument(*snapshot_, document.member) == nullptr;
  const std::lock_guard lock(changes_mutex_);
  if (is_unneeded) {
    changes_.erase(document.member);
  } else {
    changes_[document.member] = document;
  }
}

void StateBoard::SetReady(bool is_ready) {
  const std::lock_guard lock(changes_mutex_);
  is_ready_ = is_ready;
}

void StateBoard::SetStale(StaleSet stale) {
  const std::lock_guard lock(changes_mutex_);
  stale_ = std::move(stale);
}

ClusterStateRef StateBoard::Snapshot() {
  const std::lock_guard lock(snapshot_mutex_);
  ClusterState::Changes changes;
  std::optional<StaleSet> stale;
  bool is_ready = false;
  {
    const std::lock_guard changes_lock(changes_mutex_);
    changes.swap(changes_);
    stale.swap(stale_);
    is_ready = is_ready_;
  }
  if (!changes.empty() || is_ready != snapshot_->ready()) {
    snapshot_ = snapshot_->With(changes, is_ready);
  }
  if (stale) snapshot_ = snapshot_->WithStale(*std::move(stale));
  return snapshot_;
}

}  // namespace sotto
