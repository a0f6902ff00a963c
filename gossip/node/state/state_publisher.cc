#include "gossip/node/state/state_publisher.h"

#include <utility>

namespace sotto {

StateSubscription::StateSubscription(std::shared_ptr<CallbackRunner> runner,
                                     std::shared_ptr<StateBoard> board, StateWatcher watcher)
    : runner_(std::move(runner)), board_(std::move(board)), watcher_(std::move(watcher)) {}

void StateSubscription::Wake() {
  if (is_closed_ || is_scheduled_.exchange(true)) return;
  runner_->Post([self = shared_from_this()] { self->Deliver(); });
}

void StateSubscription::Deliver() {
  // The flag is read while the call counts as running, so Close() either waits or is seen.
  runner_->Run(this, [this] {
    is_scheduled_ = false;
    if (is_closed_) return;
    const ClusterStateRef state = board_->Snapshot();
    if (std::exchange(delivered_, state) != state) watcher_(state);
  });
}

void StateSubscription::Close() {
  is_closed_ = true;
  if (runner_->AwaitIdle(this)) watcher_ = nullptr;
}

StatePublisher::StatePublisher(std::shared_ptr<CallbackRunner> runner, const StateDocument& own)
    : runner_(std::move(runner)) {
  if (own.entries) board_->Put(own);
}

void StatePublisher::Perform(const StateChanged& action) {
  board_->Put(action.document);
  if (listener_) listener_();
  WakeAll();
}

void StatePublisher::Perform(const StateReady& action) {
  board_->SetReady(action.ready);
  WakeAll();
}

void StatePublisher::SetStale(StaleSet stale) {
  board_->SetStale(std::move(stale));
  WakeAll();
}

std::shared_ptr<StateSubscription> StatePublisher::Watch(StateWatcher watcher) {
  std::erase_if(subscriptions_, [](const auto& weak) { return weak.expired(); });
  auto subscription = std::make_shared<StateSubscription>(runner_, board_, std::move(watcher));
  subscriptions_.push_back(subscription);
  subscription->Wake();
  return subscription;
}

void StatePublisher::WakeAll() {
  for (const auto& weak : subscriptions_) {
    if (const auto subscription = weak.lock()) subscription->Wake();
  }
}

}  // namespace sotto
