// Subscribes to a node, damps the events of flapping members, and calls the agent's consumers.
//
// Threads: the consumers run one at a time, as callbacks of the node or on the io_context.
// Ownership: the node outlives the feed. Stop the io_context first.
#ifndef SOTTO_GOSSIP_AGENT_EVENTS_EVENT_FEED_H_
#define SOTTO_GOSSIP_AGENT_EVENTS_EVENT_FEED_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "gossip/base/mutex.h"
#include "sotto/node.h"

namespace sotto {

class EventGate;

// Whether the event changes this node's health in a way that must be reported without delay.
bool IsUrgent(const Event& event);

class EventFeed {
 public:
  struct Consumers {
    // Called for every item, except an application's user events and queries.
    std::function<void(std::shared_ptr<const NodeView>)> on_view;
    std::function<void(const Event&, const NodeView&)> on_event;
    std::function<void(const UserEvent&)> on_user_event;  // may be null
    std::function<void(const ReceivedQuery&)> on_query;   // null: queries count as unhandled
    LogSink log;
    // The application's first Watch gets the user events that arrive before it.
    bool keeps_events_for_watch = false;
  };

  EventFeed(boost::asio::io_context& io, Node* node, Consumers consumers);
  ~EventFeed();

  // Call it before the node's loop runs, so that no event is missed.
  void Subscribe();
  // Waits for a running consumer.
  void Unsubscribe() { subscription_.reset(); }

  // Reports the death of a member, unless the member table lists it and thus reports it itself.
  // Call it as a callback of the node.
  void ReportMissing(const MemberInfo& member);

  // The members whose return is being held back. It does not wait for a consumer.
  std::vector<std::string> Flapping();
  // When frames of known members last failed to decrypt, by SteadyNanos(); 0: never.
  int64_t key_failure_ns() const { return key_failure_ns_; }

 private:
  void OnItem(const WatchItem& item);
  void OnEvent(const Event& event, const NodeView& view);

  Node* const node_;
  const Consumers consumers_;
  Mutex consumer_mutex_;  // held while a consumer runs
  std::atomic<int64_t> key_failure_ns_{0};
  const std::unique_ptr<EventGate> gate_;
  std::unique_ptr<Node::Subscription> subscription_;  // last, so that it ends first
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVENTS_EVENT_FEED_H_
