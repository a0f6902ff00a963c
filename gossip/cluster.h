// What an application needs from its cluster. Agent::cluster() and testing::SimCluster::cluster()
// both provide it, so the same class runs in production and in a test (docs/library-testing.md).
//
//   class Router {
//    public:
//     explicit Router(sotto::Cluster& cluster)
//         : watch_(cluster.WatchState(sotto::WatchService("web", [this](auto& list) { … }))) {}
//
//    private:
//     std::unique_ptr<sotto::Cluster::Subscription> watch_;  // last, so it is destroyed first
//   };
//
// A method without a comment behaves as the method of Node with the same name (node.h).
// Ownership: it belongs to its Agent or SimCluster. A subscription may outlive both.
// Threads: any on an agent; a SimCluster has one. Callbacks run one at a time, and never inside the
// call that registers them. They may call every method.
// Errors: statuses with codes; nothing throws.
#ifndef SOTTO_GOSSIP_CLUSTER_H_
#define SOTTO_GOSSIP_CLUSTER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/bus/topics.h"
#include "gossip/lease/leases.h"
#include "gossip/node.h"

namespace sotto {

class Cluster {
 public:
  using MessageCallback = std::function<void(const ReceivedMessage&)>;

  // Destroy it to unsubscribe. No callback follows. The destructor waits for a running callback,
  // unless it is called from that one.
  class Subscription {
   public:
    virtual ~Subscription() = default;
  };

  virtual ~Cluster() = default;

  // ---- members ----------------------------------------------------------------------------------
  // This member's name.
  virtual const std::string& name() const = 0;
  virtual std::shared_ptr<const NodeView> View() const = 0;
  // Delivers a snapshot, and then membership events, user events and queries.
  [[nodiscard]] virtual std::unique_ptr<Subscription> Watch(WatchCallback callback,
                                                            WatchOptions options = {}) = 0;
  virtual absl::Status SetTags(std::vector<Tag> tags) = 0;

  // ---- state and services -----------------------------------------------------------------------
  virtual ClusterStateRef State() const = 0;
  [[nodiscard]] virtual std::unique_ptr<Subscription> WatchState(StateWatcher watcher) = 0;
  virtual absl::StatusOr<uint64_t> UpdateState(const StateUpdate& update) = 0;
  absl::Status Offer(Service service) {
    return UpdateState({.offer = {std::move(service)}}).status();
  }
  absl::Status Withdraw(std::string_view id) {
    return UpdateState({.withdraw = {std::string(id)}}).status();
  }

  // ---- events, queries and messages -------------------------------------------------------------
  // The callbacks of Query and SendAsync cannot be cancelled. What they capture must stay valid
  // until `on_end` or `done` has run, or until the member has stopped.
  virtual absl::Status SendEvent(std::string_view name, std::string_view payload,
                                 bool coalesce = true) = 0;
  virtual absl::StatusOr<QueryId> Query(QueryParams params, QueryReplyCallback on_reply,
                                        QueryEndCallback on_end) = 0;
  // Needs a subscription with WatchOptions::answers_queries.
  virtual absl::Status Answer(const QueryId& query, std::string_view payload) = 0;
  virtual absl::Status SendAsync(std::string_view member, std::string payload,
                                 std::chrono::milliseconds timeout,
                                 std::function<void(absl::Status)> done) = 0;
  // Receives the messages for this member. Each message goes to NodeOptions::on_message and then to
  // every subscription, oldest first. If there is no receiver, the sender gets MESSAGE_REFUSED.
  [[nodiscard]] virtual std::unique_ptr<Subscription> WatchMessages(MessageCallback callback) = 0;

  // ---- topics and locks -------------------------------------------------------------------------
  // Both references are valid for as long as this object.
  virtual Topics& topics() = 0;
  virtual Leases& leases() = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_CLUSTER_H_
