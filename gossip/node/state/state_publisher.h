// Publishes member state to the application: snapshots, and wake-ups for subscriptions.
//
// Ownership: Subscriptions may outlive it.
// Threads: the node's strand, except for Snapshot() and StateSubscription::Close. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_STATE_STATE_PUBLISHER_H_
#define SOTTO_GOSSIP_NODE_STATE_STATE_PUBLISHER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "gossip/node/node_callbacks.h"
#include "gossip/protocol/action.h"
#include "gossip/state/state_board.h"
#include "sotto/state_watch.h"

namespace sotto {

// Runs one watcher as a callback. At most one call waits, however many changes there are.
class StateSubscription : public std::enable_shared_from_this<StateSubscription> {
 public:
  StateSubscription(std::shared_ptr<CallbackRunner> runner, std::shared_ptr<StateBoard> board,
                    StateWatcher watcher);

  void Wake();
  // No call follows. It waits for a running call, unless it is called from that one.
  void Close();

 private:
  void Deliver();

  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<StateBoard> board_;
  StateWatcher watcher_;
  ClusterStateRef delivered_;
  std::atomic<bool> is_scheduled_{false};
  std::atomic<bool> is_closed_{false};
};

class StatePublisher {
 public:
  // `own` is this member's first document.
  StatePublisher(std::shared_ptr<CallbackRunner> runner, const StateDocument& own);

  void Perform(const StateChanged& action);
  void Perform(const StateReady& action);
  void SetStale(StaleSet stale);
  // See NodeInternals::SetDocumentListener.
  void set_document_listener(std::function<void()> listener) { listener_ = std::move(listener); }
  ClusterStateRef Snapshot() const { return board_->Snapshot(); }
  std::shared_ptr<StateSubscription> Watch(StateWatcher watcher);

 private:
  void WakeAll();

  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<StateBoard> board_ = std::make_shared<StateBoard>();
  std::vector<std::weak_ptr<StateSubscription>> subscriptions_;
  std::function<void()> listener_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_STATE_STATE_PUBLISHER_H_
