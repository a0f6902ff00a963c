// Publishes a node's state to the application: immutable views, and numbered items for
// subscriptions (decisions 0006 and 0009).
//
// Ownership: refers to the context. Views and subscriptions may outlive it.
// Threads: the node's strand, except for View(). Errors: none.
#ifndef SOTTO_GOSSIP_NODE_VIEW_PUBLISHER_H_
#define SOTTO_GOSSIP_NODE_VIEW_PUBLISHER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "gossip/node/node_watch.h"
#include "gossip/node/roster_minority.h"
#include "sotto/node.h"
#include "sotto/time.h"

namespace sotto {

class NodeContext;

class ViewPublisher {
 public:
  // `describe` fills in the fields of a view that do not come from the protocol.
  ViewPublisher(NodeContext& context, std::function<void(NodeView*)> describe);
  ~ViewPublisher();

  // Any thread, after the first Publish(). It does not wait for the node lock: while the node is
  // busy, it returns the previous view.
  std::shared_ptr<const NodeView> View();
  // Builds a new view now.
  void Publish();
  void MarkOutdated() { is_outdated_ = true; }
  void PublishIfOutdated();
  // See NodeInternals::SetRosterMinority.
  void SetRosterMinority(bool is_minority);

  std::shared_ptr<WatchQueue> Watch(WatchCallback callback, WatchOptions options);
  // Whether a subscription answers the application's queries.
  bool HasQueryHandler() const { return CountQueryHandlers() > 0; }
  size_t CountQueryHandlers() const { return watchers_.CountQueryHandlers(); }
  // Numbers an item and queues it until the next flush.
  void Enqueue(WatchBody body);
  void EnqueueProtocolEvent(const Event& event);
  // Gives the queued items to the subscriptions, with a new view.
  void Flush();
  // Call it after each input. It flushes now, or after a short delay if a view of many members was
  // just built.
  void ScheduleFlush();
  void Stop();

 private:
  struct Timer;

  std::shared_ptr<const NodeView> Current() const;

  NodeContext& context_;
  const std::function<void(NodeView*)> describe_;
  const uint64_t epoch_;
  WatchHub watchers_;
  RosterMinority roster_minority_;
  std::vector<WatchItem> items_;
  uint64_t last_item_ = 0;
  const std::unique_ptr<Timer> flush_timer_;
  bool is_flush_scheduled_ = false;
  Instant next_flush_;
  uint64_t view_sequence_ = 0;
  ViewAgreement shown_agreement_;  // by the current view
  // View() reads it without the node lock. At worst it returns a view that is being replaced.
  std::atomic<bool> is_outdated_{true};
  mutable std::mutex view_mutex_;  // guards view_
  std::shared_ptr<const NodeView> view_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_VIEW_PUBLISHER_H_
