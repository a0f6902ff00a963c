#include "gossip/bus/message_receivers.h"

#include <utility>

namespace sotto {

MessageReceivers::MessageReceivers(Cluster::MessageCallback first) : first_(std::move(first)) {}

std::unique_ptr<Cluster::Subscription> MessageReceivers::Add(Cluster::MessageCallback callback) {
  if (!callback || fork_.InChild()) return std::make_unique<Cluster::Subscription>();
  const auto receiver = std::make_shared<Receiver>(std::move(callback));
  const std::lock_guard lock(mutex_);
  receivers_.push_back(receiver);
  return MakeSubscription([weak = weak_from_this(), receiver] {
    if (const auto owner = weak.lock()) {
      const std::lock_guard held(owner->mutex_);
      std::erase(owner->receivers_, receiver);
    }
    receiver->Close();
  });
}

void MessageReceivers::Clear() {
  std::unique_lock lock(mutex_);
  const auto receivers = std::exchange(receivers_, {});
  lock.unlock();
  for (const auto& receiver : receivers) receiver->Close();
}

bool MessageReceivers::empty() const {
  if (first_) return false;
  const std::lock_guard lock(mutex_);
  return receivers_.empty();
}

bool MessageReceivers::Deliver(const ReceivedMessage& message) const {
  std::unique_lock lock(mutex_);
  const auto receivers = receivers_;  // a receiver may change the list
  lock.unlock();
  bool is_received = first_ != nullptr;
  if (first_) first_(message);
  for (const auto& receiver : receivers) is_received |= receiver->Run(message);
  return is_received;
}

}  // namespace sotto
