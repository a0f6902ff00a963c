// What waits for one subscription. If it overflows, one gap replaces its content.
//
// Ownership: queues share their deliveries. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_SUBSCRIBER_QUEUE_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_SUBSCRIBER_QUEUE_H_

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "sotto/topic.h"

namespace sotto::bus {

// Messages or a gap. With neither, it says that the subscription is ready.
struct Delivery {
  std::string from{};
  BatchRef batch{};
  std::optional<GapReason> gap{};

  // What the delivery counts against a queue's limit.
  size_t cost() const { return sizeof(Delivery) + (batch ? batch->cost() : 0); }
};
using DeliveryRef = std::shared_ptr<const Delivery>;

class SubscriberQueue {
 public:
  explicit SubscriberQueue(size_t bytes_max) : bytes_max_(bytes_max) {}

  // False if the queue overflowed. `delivery` is added in any case.
  bool Push(DeliveryRef delivery);
  // Replaces the content with a gap.
  void Overflow();
  // Removes the oldest deliveries until they reach `bytes_max`.
  std::vector<DeliveryRef> Take(size_t bytes_max);
  bool empty() const { return deliveries_.empty(); }
  size_t size() const { return deliveries_.size(); }
  size_t bytes() const { return bytes_; }

 private:
  void Add(DeliveryRef delivery);

  const size_t bytes_max_;
  std::deque<DeliveryRef> deliveries_;
  size_t bytes_ = 0;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_SUBSCRIBER_QUEUE_H_
