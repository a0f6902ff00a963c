// One subscription's queue, shared by the node that fills it and the application that empties it.
//
// Ownership: shared; it may outlive the node. Threads: any. It has its own lock, which is taken
// after the node's. Errors: see TopicSubscription::Take.
#ifndef SOTTO_GOSSIP_BUS_TOPIC_SUBSCRIBER_H_
#define SOTTO_GOSSIP_BUS_TOPIC_SUBSCRIBER_H_

#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/protocol/bus/subscriber_queue.h"
#include "sotto/topics.h"

namespace sotto {

// What a node's Subscribe() returns. sottod reads the shared batches, because the items of short
// messages take much more memory.
class DeliverySubscription : public TopicSubscription {
 public:
  // Like Take(), without waiting.
  virtual absl::StatusOr<std::vector<bus::DeliveryRef>> TakeDeliveries() = 0;
};

// The gap notices of all subscriptions of one node, by GapReason.
using GapCounts = std::array<std::atomic<uint64_t>, kGapReasons>;

class TopicSubscriber : public std::enable_shared_from_this<TopicSubscriber> {
 public:
  TopicSubscriber(std::shared_ptr<CallbackRunner> runner, Topics::Callback callback,
                  SubscribeOptions options, std::shared_ptr<GapCounts> gaps);

  bool includes_own() const { return options_.include_own; }
  void Push(bus::DeliveryRef delivery);
  size_t QueuedBytes();
  size_t QueuedDeliveries();
  // Replaces the queued items with a gap, if there are any.
  void Overflow();
  // The node has stopped.
  void Cancel();
  // While `status` is an error, Take() fails once the queue is empty.
  void SetMembership(const absl::Status& status);

  bool HasItems();
  absl::StatusOr<TopicItems> Take(std::chrono::milliseconds timeout);
  absl::StatusOr<std::vector<bus::DeliveryRef>> TakeDeliveries(std::chrono::milliseconds timeout);
  // No callback follows. Call it without the node lock, because it waits for a running callback.
  void Close();

 private:
  void CountGap(GapReason reason) { ++(*gaps_)[static_cast<size_t>(reason)]; }
  void ScheduleCallbacks();
  void RunCallbacks();
  void ReportFailedCallback();

  const std::shared_ptr<CallbackRunner> runner_;
  const SubscribeOptions options_;
  const std::shared_ptr<GapCounts> gaps_;
  const bool has_callback_;
  Topics::Callback callback_;
  TopicItems taken_;  // for the callback, which has had the items before `next_item_`
  size_t next_item_ = 0;
  bool owes_gap_ = false;  // the callback has thrown, and has not accepted a gap since
  std::atomic<bool> is_closed_{false};
  std::atomic<bool> is_scheduled_{false};
  std::mutex mutex_;
  std::condition_variable filled_;
  bus::SubscriberQueue queue_;
  absl::Status membership_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_TOPIC_SUBSCRIBER_H_
