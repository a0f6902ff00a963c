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
#include <stop_token>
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

// A request that a handler of Cluster::Serve has received. Copies refer to the same call.
// Keep one to reply later. If the last is destroyed without a reply, the caller gets an error.
class Call {
 public:
  // What a Call refers to. Implement it to test a handler without a cluster.
  class Source {
   public:
    virtual ~Source() = default;
    virtual const std::string& member() const = 0;
    virtual bool is_limited() const = 0;
    virtual const std::string& payload() const = 0;
    virtual void Reply(absl::StatusOr<std::string> reply) = 0;
  };

  explicit Call(std::shared_ptr<Source> source) : source_(std::move(source)) {}

  // The caller's name, as its certificate has it, and whether its group is limited.
  const std::string& member() const { return source_->member(); }
  bool is_limited() const { return source_->is_limited(); }
  const std::string& payload() const { return source_->payload(); }
  // Sends up to 1 MiB, or an error's kind and message. Any thread may call it, and it never waits.
  // Only the first reply counts. It does nothing after the call has timed out or the node stopped.
  void Reply(absl::StatusOr<std::string> reply) const { source_->Reply(std::move(reply)); }

 private:
  std::shared_ptr<Source> source_;
};

// The result of a call to one member.
struct MemberReply {
  // Whether the member's handler has run. A call is always safe to repeat after kNo.
  enum class Ran : uint8_t { kNo, kMaybe, kYes };

  std::string member{};
  bool is_limited = false;  // the member's group is limited, so it deserves less trust
  Ran ran = Ran::kNo;
  // kNo: MESSAGE_REFUSED (the member does not serve the name), NOT_PERMITTED, MEMBER_UNKNOWN,
  //   MEMBER_UNREACHABLE, MEMBER_BUSY, MESSAGES_EXHAUSTED, MESSAGE_TOO_LARGE, CALL_INVALID,
  //   MUST_NOT_BLOCK, NODE_NOT_READY, EVICTED, NAME_CONFLICT, or CANCELLED after a stop.
  // kNo or kMaybe: MESSAGE_TIMEOUT. kMaybe: MESSAGE_UNCONFIRMED (it died, left or restarted).
  // kYes: the reply, or MESSAGE_FAILED. That has the kind and the message of the handler's error,
  //   or says that the handler threw or dropped the call, or that its node dropped the reply.
  absl::StatusOr<std::string> payload{};
};

struct ServeOptions {
  // A reply can reveal data, so a caller in a limited group is refused unless this is set. Its
  // rule must also have `message:MEMBER`.
  bool admits_limited = false;
};

// A mock need not implement calls and timers. Its calls then fail, and its timers never run.
class Cluster {
 public:
  using MessageCallback = std::function<void(const ReceivedMessage&)>;
  using CallHandler = std::function<void(sotto::Call)>;
  using ReplyCallback = std::function<void(MemberReply)>;
  using RepliesCallback = std::function<void(std::vector<MemberReply>)>;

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

  // ---- calls ------------------------------------------------------------------------------------
  // Runs `handler` as a callback for each call of `name`, at most once for a call. A name has 1 to
  // 128 characters of [A-Za-z0-9._:/-], and starts with a letter or a digit.
  // CALL_INVALID: the name is malformed or already served, or the handler is null.
  [[nodiscard]] virtual absl::StatusOr<std::unique_ptr<Subscription>> Serve(
      std::string_view name, CallHandler handler, ServeOptions options = {});
  // Sends up to 1 MiB to the handler of `name` on one member, which may be this one.
  // `done` runs once, unless it is null or this member stops first. It gets the reply or the error:
  // at the latest after `timeout`, or as soon as the member dies, leaves or restarts.
  // The longest timeout is 10 minutes. At most 1,024 calls can be open for one member. Requests
  // share the byte limits of SendAsync, and Leave waits for calls as it does for those messages.
  // A request on `stop` cancels the call, although its handler may still run. It waits for a
  // running `done`, unless it comes from that one, and no `done` follows.
  virtual void Call(std::string_view member, std::string_view name, std::string payload,
                    std::chrono::milliseconds timeout, ReplyCallback done,
                    std::stop_token stop = {});
  // Calls every alive or suspect member, including this one. `done` gets one result for each,
  // sorted by name.
  virtual void CallAll(std::string_view name, std::string payload,
                       std::chrono::milliseconds timeout, RepliesCallback done,
                       std::stop_token stop = {});
  // Both block until they have the results. In a callback or a SimCluster, that could deadlock, so
  // each result is MUST_NOT_BLOCK there.
  virtual MemberReply CallAndWait(std::string_view member, std::string_view name,
                                  std::string payload, std::chrono::milliseconds timeout);
  virtual std::vector<MemberReply> CallAllAndWait(std::string_view name, std::string payload,
                                                  std::chrono::milliseconds timeout);

  // ---- timers -----------------------------------------------------------------------------------
  // Runs `callback` once after `delay`. To repeat it, start the next timer in the callback.
  // `stop` cancels it as it cancels a call. A SimCluster uses virtual time.
  virtual void After(std::chrono::milliseconds delay, std::function<void()> callback,
                     std::stop_token stop = {});

  // ---- topics and locks -------------------------------------------------------------------------
  // Both references are valid for as long as this object.

  // Publish and subscribe (topics.h). A subscriber gets each message in order, or a gap notice.
  virtual Topics& topics() = 0;
  // Locks with fencing tokens (leases.h). Voters or the database grant them.
  virtual Leases& leases() = 0;
};

inline absl::StatusOr<std::unique_ptr<Cluster::Subscription>> Cluster::Serve(std::string_view,
                                                                             CallHandler,
                                                                             ServeOptions) {
  return absl::UnimplementedError("this Cluster has no calls");
}

inline void Cluster::Call(std::string_view member, std::string_view name, std::string payload,
                          std::chrono::milliseconds timeout, ReplyCallback done, std::stop_token) {
  if (done) done(CallAndWait(member, name, std::move(payload), timeout));
}

inline void Cluster::CallAll(std::string_view name, std::string payload,
                             std::chrono::milliseconds timeout, RepliesCallback done,
                             std::stop_token) {
  if (done) done(CallAllAndWait(name, std::move(payload), timeout));
}

inline MemberReply Cluster::CallAndWait(std::string_view member, std::string_view, std::string,
                                        std::chrono::milliseconds) {
  return {.member = std::string(member),
          .payload = absl::UnimplementedError("this Cluster has no calls")};
}

inline std::vector<MemberReply> Cluster::CallAllAndWait(std::string_view name, std::string payload,
                                                        std::chrono::milliseconds timeout) {
  return {CallAndWait(this->name(), name, std::move(payload), timeout)};
}

inline void Cluster::After(std::chrono::milliseconds, std::function<void()>, std::stop_token) {}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_H_
