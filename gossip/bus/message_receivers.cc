#include "gossip/bus/message_receivers.h"

#include <utility>

namespace sotto {

class MessageReceivers::Receiver {
 public:
  explicit Receiver(Cluster::MessageCallback callback)
      : callback_(std::make_shared<Cluster::MessageCallback>(std::move(callback))) {}

  bool Call(const ReceivedMessage& message) {
    const std::lock_guard lock(mutex_);
    const auto callback = callback_;  // the callback may destroy its subscription
    if (callback) (*callback)(message);
    return callback != nullptr;
  }

  void Close() {
    const std::lock_guard lock(mutex_);
    callback_.reset();
  }

 private:
  std::recursive_mutex mutex_;  // held during the callback, so that Close waits for it
  std::shared_ptr<Cluster::MessageCallback> callback_;
};

class MessageReceivers::Handle final : public Cluster::Subscription {
 public:
  Handle(std::weak_ptr<MessageReceivers> owner, std::shared_ptr<Receiver> receiver)
      : owner_(std::move(owner)), receiver_(std::move(receiver)) {}

  ~Handle() override {
    if (fork_.InChild()) {
      NeverDestroy(receiver_);
      return;
    }
    if (const auto owner = owner_.lock()) {
      const std::lock_guard lock(owner->mutex_);
      std::erase(owner->receivers_, receiver_);
    }
    receiver_->Close();
  }

 private:
  const ForkGuard fork_;
  const std::weak_ptr<MessageReceivers> owner_;
  const std::shared_ptr<Receiver> receiver_;
};

MessageReceivers::MessageReceivers(Cluster::MessageCallback first) : first_(std::move(first)) {}

std::unique_ptr<Cluster::Subscription> MessageReceivers::Add(Cluster::MessageCallback callback) {
  if (!callback || fork_.InChild()) return std::make_unique<Cluster::Subscription>();
  const auto receiver = std::make_shared<Receiver>(std::move(callback));
  const std::lock_guard lock(mutex_);
  receivers_.push_back(receiver);
  return std::make_unique<Handle>(weak_from_this(), receiver);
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
  for (const auto& receiver : receivers) is_received |= receiver->Call(message);
  return is_received;
}

}  // namespace sotto
