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
// Ownership: it belongs to its Agent or SimCluster. A subscription may outlive both.
// Threads: any on an agent; a SimCluster has one. Callbacks run one at a time, and never inside the
// call that registers them. They may call every method.
// Errors: statuses with codes; nothing throws. A call that changes or sends something can also fail
// with NODE_NOT_READY, as after a leave, or with NOT_PERMITTED in a limited group.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_H_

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
#include "sotto/leases.h"
#include "sotto/node.h"
#include "sotto/topics.h"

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
  // An immutable snapshot. Store the pointer before you loop over its `members`, which include this
  // one and dead ones. `standing.minority` and `standing.isolated` mean that this member is
  // probably cut off. After a restart during the partition, `minority` is set at once if this
  // member had declared the others dead. Otherwise it waits about 10 s for them. A replica that
  // restarts without its state cannot know.
  virtual std::shared_ptr<const NodeView> View() const = 0;
  // Delivers items in order, each with a current `view`. The first `body` is a WatchSnapshot. Later
  // ones are an Event (membership), a UserEvent or a ReceivedQuery. If more than
  // `options.queue_max` items wait, a new snapshot replaces them.
  // The process's first Watch also gets the user events since the start, up to the last 1,024. If
  // any are missing, kEventsMissed precedes them. If the program has set `on_user_event`, only that
  // callback gets them.
  [[nodiscard]] virtual std::unique_ptr<Subscription> Watch(WatchCallback callback,
                                                            WatchOptions options = {}) = 0;
  // Replaces the program's tags, which are not stored. On a Server, the operator's value wins.
  // TAGS_INVALID: a tag is malformed or repeated, or all together exceed 512 bytes.
  virtual absl::Status SetTags(std::vector<Tag> tags) = 0;

  // ---- state and services -----------------------------------------------------------------------
  // An immutable snapshot of all members' keys and instances (cluster_state.h); never null. It
  // includes each local update that has returned. It is incomplete until its ready() is true.
  virtual ClusterStateRef State() const = 0;
  // Calls `watcher` with the current snapshot, and with a newer one after changes. WatchPrefix and
  // WatchService (state_watch.h) create watchers for keys and for instances.
  [[nodiscard]] virtual std::unique_ptr<Subscription> WatchState(StateWatcher watcher) = 0;
  // Changes this member's keys and instances atomically, and returns the new version. An agent
  // first writes changed keys to its disk. Other members can skip versions, but get the last one.
  // After an error nothing has changed: STATE_KEY_INVALID, STATE_KEY_RESERVED, STATE_TOO_LARGE,
  // STATE_VERSION_CONFLICT, SERVICE_INVALID, a disk error, or SERVICE_IN_CONFIG if a Server's
  // operator uses the instance's id.
  virtual absl::StatusOr<uint64_t> UpdateState(const StateUpdate& update) = 0;
  // Adds an instance, or replaces the one with its id. Call it after each start, once the port
  // listens. sotto does not check the instance, so call it again when `service.status` changes.
  absl::Status Offer(Service service) {
    return UpdateState({.offer = {std::move(service)}}).status();
  }
  // Removes an instance, if it exists. Call it a second before you close the port.
  absl::Status Withdraw(std::string_view id) {
    return UpdateState({.withdraw = {std::string(id)}}).status();
  }

  // ---- events, queries and messages -------------------------------------------------------------
  // The callbacks of Query and SendAsync cannot be cancelled. What they capture must stay valid
  // until `on_end` or `done` has run, or until the member has stopped.

  // Sends a UserEvent to all members, including this one. A name has 1 to 64 characters of
  // [A-Za-z0-9._:/-], and starts with a letter or a digit. Name and payload can have about 1 KiB.
  // With `coalesce`, a receiver that sets ProtocolOptions::event_coalesce gets only the newest
  // event of this name within that time.
  // Errors: EVENT_INVALID, SAID_NAME_RESERVED, EVENT_TOO_LARGE, EVENT_RATE_LIMITED, EVICTED.
  virtual absl::Status SendEvent(std::string_view name, std::string_view payload,
                                 bool coalesce = true) = 0;
  // Sends `params.name` and `params.payload` to the members that match `params.filter`. `on_reply`
  // gets each ack and answer. `on_end` runs once, when all have answered or at `params.timeout`,
  // whose default grows with the cluster. Either callback may be null.
  // The limits of SendEvent apply. Further errors: QUERY_INVALID, QUERY_LIMIT.
  virtual absl::StatusOr<QueryId> Query(QueryParams params, QueryReplyCallback on_reply,
                                        QueryEndCallback on_end) = 0;
  // Answers the ReceivedQuery with this id, once. It needs a subscription with
  // WatchOptions::answers_queries; a member that has no query handler replies with `unhandled`.
  // QUERY_UNKNOWN: it was answered, or has ended. ANSWER_TOO_LARGE: over 1 KiB, or one datagram.
  virtual absl::Status Answer(const QueryId& query, std::string_view payload) = 0;
  // Queues up to 1 MiB for one member. Messages arrive over TLS, in order and at most once. If the
  // call fails, `done` does not run. Otherwise it runs once, unless it is null or this member stops
  // first. It gets OK when the receiver's callbacks have returned. `timeout` is capped at 30 s.
  // Leave waits half of its timeout for queued messages. New calls then fail with NODE_NOT_READY.
  //   Not delivered: MEMBER_UNKNOWN, MEMBER_IS_SELF, MEMBER_UNREACHABLE, MEMBER_BUSY,
  //     MESSAGE_TOO_LARGE, MESSAGE_REFUSED, MESSAGES_EXHAUSTED (the queue holds 256 messages or
  //     16 MiB per member, and 4,096 messages or 64 MiB in total).
  //   Possibly delivered: MESSAGE_TIMEOUT, MESSAGE_UNCONFIRMED, MESSAGE_FAILED (a callback threw).
  virtual absl::Status SendAsync(std::string_view member, std::string payload,
                                 std::chrono::milliseconds timeout,
                                 std::function<void(absl::Status)> done) = 0;
  // Receives the messages for this member. Each message goes to NodeOptions::on_message and then to
  // every subscription, oldest first. If there is no receiver, the sender gets MESSAGE_REFUSED.
  [[nodiscard]] virtual std::unique_ptr<Subscription> WatchMessages(MessageCallback callback) = 0;

  // ---- topics and locks -------------------------------------------------------------------------
  // Both references are valid for as long as this object.

  // Publish and subscribe (topics.h). A subscriber gets each message in order, or a gap notice.
  virtual Topics& topics() = 0;
  // Locks with fencing tokens (leases.h). A lock needs a majority of the voters.
  virtual Leases& leases() = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_H_
