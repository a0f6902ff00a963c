#include "gossip/protocol/bus/subscriber_queue.h"

#include <utility>

namespace sotto::bus {

void SubscriberQueue::Add(DeliveryRef delivery) {
  bytes_ += delivery->cost();
  deliveries_.push_back(std::move(delivery));
}

void SubscriberQueue::Overflow() {
  bytes_ = 0;
  for (DeliveryRef& dropped : std::exchange(deliveries_, {})) {
    const bool is_ready_notice = !dropped->batch && !dropped->gap;
    if (is_ready_notice) Add(std::move(dropped));
  }
  Add(std::make_shared<const Delivery>(Delivery{.gap = GapReason::kSlowSubscriber}));
}

bool SubscriberQueue::Push(DeliveryRef delivery) {
  const bool has_room = bytes_ <= bytes_max_;
  if (!has_room) Overflow();
  Add(std::move(delivery));
  return has_room;
}

std::vector<DeliveryRef> SubscriberQueue::Take(size_t bytes_max) {
  std::vector<DeliveryRef> taken;
  const size_t before = bytes_;
  while (!deliveries_.empty() && before - bytes_ < bytes_max) {
    bytes_ -= deliveries_.front()->cost();
    taken.push_back(std::move(deliveries_.front()));
    deliveries_.pop_front();
  }
  return taken;
}

}  // namespace sotto::bus
