// Publish and subscribe by topic. Get it from Node::topics() or SimCluster::topics().
//
//   auto subscription = node->topics().Subscribe("cache", [&](const sotto::TopicItem& item) {
//     if (item.kind == sotto::TopicItem::kMessage) cache.Erase(item.payload);
//     else cache.Clear();  // kGap or kReady
//   });
//   absl::Status sent = node->topics().Publish("cache", "user/17", std::chrono::seconds(5));
//
// From the return of Subscribe() on, a subscription gets each sender's messages in order and once,
// or a gap notice in place of those that it missed. There is no order between senders, or between
// subscriptions. A message goes directly to each member that subscribes, this one included. Nothing
// is stored on disk.
//
// Ownership: it belongs to the node. A subscription may outlive the node.
// Threads: any. A call with a timeout does not wait on a thread that runs the node's io_context, or
// in a SimCluster. Errors: statuses with codes; see each method.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_TOPICS_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_TOPICS_H_

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/topic.h"

namespace sotto {

// The views are valid during the callback, or for as long as the TopicItems that holds the item.
struct TopicItem {
  enum Kind : uint8_t {
    kMessage,
    // Messages may be missing at this point. A cache must flush.
    kGap,
    // Comes once, when every reachable member knows of the subscription, or after a second. A
    // message that is published earlier may be replaced by a gap (GapReason::kLateSubscription).
    // Far members get more than a second.
    // It comes again if the members accept an evicted node again.
    kReady,
  };
  Kind kind = kMessage;
  std::string_view from{};     // the sender; empty for kReady and for a gap of all senders
  std::string_view payload{};  // of a message
  GapReason reason = GapReason::kOverflow;  // of a gap
  std::string_view topic{};                 // of a message
};

struct TopicItems {
  std::vector<TopicItem> items;
  std::vector<std::shared_ptr<const void>> storage;  // what the views point to
};

struct SubscribeOptions {
  // If more than this waits for the subscriber, all of it is replaced by one gap. Subscriptions to
  // one topic share the memory of their messages. When all of a node's subscriptions together
  // approach 128 MiB, the longest queue overflows in the same way.
  size_t queue_bytes_max = size_t{32} << 20;
  bool include_own = true;  // also the messages that this node publishes
  // For Take() in an event loop. It is called when an item enters the empty queue, and when the
  // node stops or its membership ends. Call Take() until it returns no items. It may be called
  // before Subscribe() returns. It runs under the node's lock, so it must not block, throw, or call
  // the node or a subscription.
  std::function<void()> on_available{};
  // Subscribes to every topic that starts with the given name. Each sender's order holds across
  // these topics, and a gap applies to all of them. The prefix counts as one topic in kTopicsMax.
  bool prefix = false;
};

// Destroy it to unsubscribe, on any thread. No callback follows. The destructor waits for a running
// callback, unless it is called from that one. It discards unread items without a gap notice;
// docs/topics.md shows how to drain them first.
class TopicSubscription {
 public:
  virtual ~TopicSubscription() = default;
  // The next items, about 256 KiB at most. It waits up to `timeout` for the first, and returns none
  // if that passes. CANCELLED: the queue is empty, and the node has stopped or is no longer a
  // member. In the second case the code is NODE_NOT_READY, EVICTED or NAME_CONFLICT.
  // The code is NOT_PERMITTED while a changed rule of this node's group forbids the topic.
  virtual absl::StatusOr<TopicItems> Take(std::chrono::milliseconds timeout) = 0;
};

// Counted since the node started.
struct TopicStats {
  uint64_t published = 0;                              // messages that Publish() accepted
  uint64_t received = 0;                               // messages from other members
  uint64_t gaps = 0;                                   // gap notices, over all subscriptions
  uint64_t queued_bytes = 0;                           // now: published, and not acknowledged yet
  uint64_t subscriptions = 0;                          // now
  std::array<uint64_t, kGapReasons> gaps_by_reason{};  // by GapReason
};

// INVALID_ARGUMENT TOPIC_INVALID unless IsValidTopic(topic).
absl::Status ValidateTopic(std::string_view topic);

class Topics {
 public:
  using Callback = std::function<void(const TopicItem&)>;

  virtual ~Topics() = default;

  // Queues all of the messages or none, and never waits. OK does not mean that they have arrived.
  //   RESOURCE_EXHAUSTED MESSAGES_EXHAUSTED: 8 MiB are queued for a subscribing member; see
  //     WhenRoom(). A member that acknowledges nothing for 500 ms stops counting, and gets a gap.
  //     A far member gets more time.
  //   INVALID_ARGUMENT TOPIC_INVALID, MESSAGE_TOO_LARGE (see the limits in topic.h)
  //   FAILED_PRECONDITION NODE_NOT_READY: Leave() was called. CANCELLED: the node has stopped.
  //   UNAVAILABLE EVICTED, NAME_CONFLICT
  virtual absl::Status PublishBatch(std::string_view topic,
                                    std::span<const std::string_view> payloads) = 0;
  // The same for one message. It waits up to `timeout` for room. The first call after a start also
  // waits up to a second of that for the members' subscriptions, or longer for far members.
  virtual absl::Status Publish(std::string_view topic, std::string_view payload,
                               std::chrono::milliseconds timeout) = 0;
  // Runs `callback` once, as a callback of the node, when the topic has room, which may be now.
  // Another publisher can take the room first. It is not called after the node has stopped.
  virtual void WhenRoom(std::string_view topic, std::function<void()> callback) = 0;
  // Waits until each living subscribing member has acknowledged what was published before the
  // call, as messages or as a gap. A node that has just started first waits to learn who
  // subscribes. A replica that has published while it reached nobody waits while the database lists
  // another running node.
  //   UNAVAILABLE MESSAGE_UNCONFIRMED, once: since the previous Flush(), a subscriber was declared
  //     dead before it had acknowledged all messages. The living ones have acknowledged them.
  //   DEADLINE_EXCEEDED MESSAGE_TIMEOUT; UNAVAILABLE EVICTED, NAME_CONFLICT
  virtual absl::Status Flush(std::chrono::milliseconds timeout) = 0;

  // With a null `callback`, read the items with Take(). Otherwise `callback` gets each item as a
  // callback of the node. A node's callbacks run one at a time, so use Take() for slow work.
  // If `callback` throws, it gets a gap next.
  //   INVALID_ARGUMENT TOPIC_INVALID
  //   RESOURCE_EXHAUSTED TOPICS_EXHAUSTED: this node subscribes to kTopicsMax other topics
  //   NODE_NOT_READY, EVICTED, NAME_CONFLICT: this node is no longer a member
  virtual absl::StatusOr<std::unique_ptr<TopicSubscription>> Subscribe(
      std::string_view topic, Callback callback, SubscribeOptions options = {}) = 0;

  // The members that a message would go to now, sorted. This node is included if it subscribes.
  virtual std::vector<std::string> Subscribers(std::string_view topic) = 0;
  virtual TopicStats Stats() = 0;

  // Promises that this process has published everything. Call it before Leave(). A subscriber that
  // has got all messages then gets no gap for the leave. A crash still causes one.
  // Do not call it if a change is unpublished, for example because a Publish() has failed.
  // It only records the promise, and Leave() tells the subscribers. Do not call it after Leave()
  // has begun. A later Publish() or PublishBatch() works as usual and cancels the promise, even if
  // it is refused. So does a publish through the admin API.
  // Stop all writers first, because that has two limits. Once the node has begun to announce its
  // leave, a refused Publish() causes a gap only at the subscribers that it reaches directly within
  // Leave()'s short last wait. Do not expect a gap from a Publish() after the leave has ended,
  // because nothing waits for it to reach the subscribers.
  virtual void Finish() {}
  // Gives the subscribers of `topic` a gap in place of a change that this process could not
  // publish. An empty topic stands for all. It needs no room in a queue, and never waits.
  // The gap has GapReason::kLateSubscription. Like a message, it cancels an earlier Finish(), and
  // Flush() and Leave() wait for it.
  virtual void ReportLoss(std::string_view /*topic*/) {}
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_TOPICS_H_
