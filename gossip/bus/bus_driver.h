// Runs the bus machine for one node, real or simulated, and implements Topics and calls on it.
// Each of the bus_driver*.cc files has one job. The machine decides when messages may be missing.
//
// Ownership: shared. The host must stay valid until Stop(). Threads: any; every method takes the
// node lock, and the host is called under it. Errors: see Topics, Cluster and Node::Send.
#ifndef SOTTO_GOSSIP_BUS_BUS_DRIVER_H_
#define SOTTO_GOSSIP_BUS_BUS_DRIVER_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/fork_watch.h"
#include "gossip/bus/client_topics.h"
#include "gossip/bus/incoming_call.h"
#include "gossip/bus/local_topics.h"
#include "gossip/bus/outgoing_call.h"
#include "gossip/bus/topic_subscriber.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/protocol/bus/machine.h"
#include "gossip/protocol/bus/waits.h"
#include "gossip/protocol/protocol.h"
#include "sotto/topics.h"

namespace sotto {

class MessageReceivers;

// The clock, the member list and the streams of a node.
class BusHost {
 public:
  virtual ~BusHost() = default;

  virtual Instant Now() = 0;
  virtual const Protocol& Membership() = 0;
  // Protocol::EarliestVerdict, on the clock of Now().
  virtual Instant EarliestVerdict() { return Membership().EarliestVerdict(); }
  virtual BootId OwnBootId() = 0;
  // Calls BusDriver::Step() at `time` or earlier, but not from within this call.
  virtual void WakeAt(Instant time) = 0;
  virtual bool MayBlock() = 0;
  // Whether the node was given other members to join or to wait for.
  virtual bool ExpectsMembers() = 0;
  // Sends a query, best effort, and ignores the answers.
  virtual void Gossip(const QueryRequest& query) = 0;

  virtual void Dial(const bus::DialStream& dial) = 0;
  virtual void Close(bus::StreamId stream) = 0;
  // If it is false, the host calls Step() or OnClosed() later.
  virtual bool CanWrite(bus::StreamId stream) = 0;
  virtual void Write(bus::StreamId stream, std::span<const bus::Frame> frames) = 0;
  virtual void Deliver(const bus::DeliverMessage& message) = 0;
  // Posts IncomingCall::Run. It drops the call if there is no room, or if the call waits too long.
  virtual void Deliver(std::shared_ptr<IncomingCall> call) = 0;
  // From the certificate of a process that is not a listed member. Empty if it has no stream.
  virtual std::optional<MemberGroup> GroupOfDialer(const BootId& boot_id) = 0;
};

absl::Status CheckMessageSize(size_t bytes);
// The refusals of Send() that need no queue. `to` is the row of `member`, if there is one.
absl::Status CheckSend(std::string_view member, const std::optional<MemberInfo>& to, size_t bytes);
// The status that Send() returns for an outcome.
absl::Status SendStatus(bus::Outcome outcome, const std::string& member, const std::string& why);

class BusDriver final : public ClientTopics, public std::enable_shared_from_this<BusDriver> {
 public:
  BusDriver(BusHost& host, std::string name, std::shared_ptr<std::recursive_mutex> lock,
            std::shared_ptr<CallbackRunner> runner, std::shared_ptr<MessageReceivers> receivers,
            const bus::Limits& limits);

  absl::Status PublishBatch(std::string_view topic,
                            std::span<const std::string_view> payloads) override;
  absl::StatusOr<size_t> PublishMixed(std::span<const std::string_view> topics,
                                      std::span<const std::string_view> payloads) override;
  absl::Status Publish(std::string_view topic, std::string_view payload,
                       std::chrono::milliseconds timeout) override;
  void WhenRoom(std::string_view topic, std::function<void()> callback) override;
  absl::Status Flush(std::chrono::milliseconds timeout) override;
  absl::StatusOr<std::unique_ptr<TopicSubscription>> Subscribe(std::string_view topic,
                                                               Callback callback,
                                                               SubscribeOptions options) override;
  std::vector<std::string> Subscribers(std::string_view topic) override;
  TopicStats Stats() override;
  void Finish() override;
  void ReportLoss(std::string_view topic) override;
  absl::Status Drain(std::chrono::milliseconds timeout) override;
  void BlockFinish(bool is_blocked) override;
  bool IsFinished() override;
  // See bus::Machine.
  std::vector<std::string> UnreachableMembers();
  std::vector<bus::Member> Members();  // as of the last step, or later
  absl::Status CheckNotEvicted();

  // `to` is living and supports the bus. After OK, `done` is called once, under the node lock.
  absl::Status Send(const MemberInfo& to, std::string payload, std::chrono::milliseconds timeout,
                    std::function<void(absl::Status)> done);
  // The host delivers incoming messages to these.
  MessageReceivers& receivers() { return *receivers_; }

  // See Cluster. Without `member`, these two call all members.
  void Call(std::optional<std::string_view> member, std::string_view name, std::string payload,
            std::chrono::milliseconds timeout, OutgoingCall::Done done, std::stop_token stop);
  std::vector<MemberReply> CallAndWait(std::optional<std::string_view> member,
                                       std::string_view name, std::string payload,
                                       std::chrono::milliseconds timeout);
  absl::StatusOr<std::unique_ptr<Cluster::Subscription>> Serve(std::string_view name,
                                                               Cluster::CallHandler handler,
                                                               ServeOptions options);
  // Whether the `done` of a call has yet to return.
  bool owes_callbacks() const { return backlog_->callbacks > 0; }
  void AddCallStats(NodeStats* stats);

  // The host's inputs; see bus::Machine.
  void OnEvent(const Event& event);
  void OnStateReady(bool is_ready);
  void OnRulesChanged();
  void OnQuery(const ReceivedQuery& query);
  void OnEndedProcesses(const DeliverEndedProcesses& ended);
  // The host was suspended, which the node's clock does not show.
  void OnSuspended(Duration lasted);
  // Refuses publishers from now on, and flushes within `timeout`. The end marks may take half as
  // long again. Beside the flush, it waits for messages and calls. Then it calls `done` under
  // the node lock. CANCELLED: the node has stopped. MESSAGE_TIMEOUT: subscribers may get neither
  // the messages nor a gap, and the leave continues.
  void BeginLeave(std::chrono::milliseconds timeout, const std::function<void(absl::Status)>& done);
  // Call it after the announcement. Until `end`, it waits for newer messages of Send(), and briefly
  // for a revocation of the end marks. Then it ends the limit on Send(), and calls `then`.
  void EndLeave(Instant end, const std::function<void()>& then);
  // Call it before BeginLeave(). Messages of Send() that are unconfirmed after `timeout` fail, and
  // later ones are refused.
  void LimitSends(std::chrono::milliseconds timeout);
  void UnlimitSends();
  void OnLeft();
  void SetEvicted(bool is_evicted);
  void ExpectMembersFor(std::chrono::milliseconds time);  // see NodeInternals
  std::optional<bus::Machine::Accepted> Accept(const std::string& name, const BootId& boot_id,
                                               uint64_t session, const MemberGroup& group);
  void OnOpened(bus::StreamId stream, uint64_t session);
  void OnClosed(bus::StreamId stream, const std::string& why);
  void OnFrames(bus::StreamId stream, std::span<bus::Frame> frames);
  void OnPartialFrame(bus::StreamId stream);
  void OnPathTrouble(bus::StreamId stream);
  // A deferred call gets two receipts. `is_first` is true for one of them.
  void FinishMessage(const bus::Ticket& ticket, bus::Receipt receipt, bool is_first = true);
  void Step();
  void Stop();

 private:
  class Handle;
  enum class Leave : uint8_t {
    kNotBegun,
    kBegun,  // publishers are refused
    kDone,   // the members have been told, and the subscriptions have ended
  };
  // What Finish() has promised. A publish can take it back in every phase of the leave.
  enum class Promise : uint8_t {
    kNone,
    kGiven,    // the leave sends end marks
    kRevoked,  // during the leave, which has yet to wait for the revocation
  };
  struct Waiter {
    std::function<bool()> condition;
    std::function<void()> then;
    bool runs_at_stop = false;
    std::function<Instant()> deadline{};  // when `then` runs even without the condition
  };

  struct Served {
    std::shared_ptr<IncomingCall::Handler> handler;
    ServeOptions options;
  };
  // A call's request to one member.
  struct OpenRequest {
    std::shared_ptr<OutgoingCall> call;
    size_t index = 0;               // of its result
    std::optional<BootId> process;  // empty for this node
  };

  // A longer wait could overflow a clock.
  static constexpr std::chrono::milliseconds kWaitMax = std::chrono::hours(365 * 24);

  static absl::Status NodeStopped();
  static absl::Status NodeHasLeft();
  static bus::Member BusMemberOf(const MemberInfo& member);

  // bus_driver_publish.cc
  // The refusals of a call that do not depend on its topics.
  absl::Status CheckPublish(std::span<const std::string_view> payloads);
  // Queues the messages for the other members, unless the topic is forbidden or has no room.
  absl::Status Enqueue(std::string_view topic, std::span<const std::string_view> payloads);
  // Whether other nodes seem to be running, and this node has met none.
  bool HasUnmetMembers();
  // Whether this node has published, and does not know yet who subscribes.
  bool LacksSubscribers();
  // MESSAGE_TIMEOUT if LacksSubscribers().
  absl::Status CheckSubscribersKnown();
  // Whether this node has published while it reached nobody, and other replicas seem to run.
  bool MissesRunningReplicas();
  // Waits for `is_flushed`, and explains a failure. Call it without the node lock.
  absl::Status AwaitFlush(const std::function<bool()>& is_flushed,
                          std::chrono::milliseconds timeout);
  // Holds once everything that was published before this call is acknowledged.
  std::function<bool()> FlushCondition();
  void AwaitSubscriptions(std::chrono::milliseconds timeout);

  // bus_driver_subscribe.cc
  void Unsubscribe(const std::string& topic, const std::shared_ptr<TopicSubscriber>& subscriber);

  // bus_driver_send.cc
  void Perform(bus::DeliverMessage action);
  void Perform(const bus::SendFinished& action);
  void StepAfterSend(const BootId& to, Instant deadline);
  bool HasOpenSends() const { return !sends_.empty() || !calls_.empty(); }

  // bus_driver_call.cc
  void DeliverCall(bus::DeliverMessage request, bool is_limited);
  // The refusals of a call that do not depend on the member.
  absl::Status CheckCall(const OutgoingCall& call, size_t bytes, std::chrono::milliseconds timeout);
  bool IsLimited(const std::string& member);
  absl::StatusOr<uint64_t> EnqueueCall(const MemberInfo& to, const bus::Message& request,
                                       Instant deadline);
  void StartCall(std::shared_ptr<OutgoingCall> call, std::optional<std::string_view> member,
                 std::string payload, std::chrono::milliseconds timeout);
  void RemoveCancelledCalls();
  void FinishCall(const bus::SendFinished& finished);
  void StopCalls();

  // bus_driver_leave.cc
  void CancelFinish();
  // A step of the leave. `then` runs when `condition` holds, after `wait`, at `end`, or at a stop.
  void ContinueLeave(std::function<bool()> condition, bus::Wait wait, Instant end,
                     std::function<void()> then);
  void AwaitSends(Instant end, std::function<void()> then);
  // Whether this node has published after all members may have declared it dead.
  bool HasPublishedWhileCutOff();
  // The result of the leave's flush.
  absl::Status CheckLeaveFlush();
  void SendEndMarks(Instant end, const std::function<void()>& then);
  void AwaitRevocation(Instant end, const std::function<void()>& then);

  // bus_driver.cc
  // Gives the machine the current time and member list.
  void UpdateMachine();
  // The machine, after UpdateMachine().
  bus::Machine& Machine();
  // Gives the machine the members that have changed, or all of them if it needs a rescan.
  void RefreshMembers();
  void RescanMembers();
  void RefreshMember(std::string_view name);
  absl::Status CheckOwnRule(std::string_view pattern);
  void OnMembersChanged();
  void UpdateJoinState();
  // Tells the subscriptions if this node has stopped being a member, or is one again.
  void UpdateMembership();
  // Steps at once after a pause, and later during a burst, so that the burst forms batches.
  // `is_alone`: the caller knows that no burst follows.
  void StepSoon(bool is_alone = false);
  void StepLater();
  bool WriteStreams();
  // Call it after each input to the gap rules. Their gaps overtake the machine's pending actions.
  void DeliverRuleGaps();
  void PerformActions();
  void Perform(const bus::DialStream& action) { host_.Dial(action); }
  void Perform(const bus::CloseStream& action) { host_.Close(action.stream); }
  void Perform(const bus::DeliverTopic& action) { local_.Deliver(action); }
  void Perform(const bus::NotifyUnreachable& action);
  // Blocks until `condition` holds or the node stops. False if it may not block, or no longer.
  bool Await(std::function<bool()> condition, Instant deadline);
  Instant Deadline(std::chrono::milliseconds timeout);
  // The end of `wait` from now, within `timeout`. It moves when a starting node learns how far the
  // members are. Call the result under the node lock.
  std::function<Instant()> MovingDeadline(bus::Wait wait, std::chrono::milliseconds timeout);
  bool MayBlock();

  const ForkGuard fork_;  // the application's calls check it before they take the lock
  BusHost& host_;
  const std::string name_;
  const std::shared_ptr<std::recursive_mutex> lock_;
  const std::shared_ptr<CallbackRunner> runner_;
  const std::shared_ptr<MessageReceivers> receivers_;
  bus::Machine machine_;
  LocalTopics local_;

  // The life cycle.
  Leave leave_ = Leave::kNotBegun;
  Promise promise_ = Promise::kNone;
  absl::Status leave_flush_;        // the flush's result, which a repeated leave returns again
  bool is_finish_blocked_ = false;  // a client of sottod may still publish
  bool is_stopped_ = false;         // the host must no longer be called

  // What the host has reported.
  bool is_state_ready_ = false;     // the node has the members' state, and so their list
  bool is_evicted_ = false;         // until the members accept the node again
  bool has_name_conflict_ = false;  // another process uses the node's name
  std::optional<Instant> expects_members_until_;

  // The machine's copy of the member list.
  // Set by the first use. Until then the bus keeps no member list and no timer.
  std::optional<BootId> boot_id_;
  uint64_t members_revision_ = 0;      // Protocol::members_revision() at RefreshMembers()
  bool needs_rescan_ = true;           // also after a new rule or boot id
  std::optional<GroupRule> own_rule_;  // as of RescanMembers()

  // Stepping.
  Instant now_;                     // of the last UpdateMachine()
  Instant last_call_;               // of StepSoon()
  bool is_stepping_ = false;        // an action can call Step() again
  bool is_step_due_ = false;        // the host has been asked for a step at once
  std::vector<bus::Frame> frames_;  // reused
  std::map<uint64_t, Waiter> waiters_;
  uint64_t next_waiter_ = 0;

  // The application's messages.
  uint64_t published_ = 0;
  bool has_reported_loss_ = false;  // the subscribers need that gap as they need a message
  std::atomic<bool> has_awaited_start_{false};  // only the first Publish() waits for subscriptions
  std::map<uint64_t, std::function<void(absl::Status)>> sends_;  // each `done`, by message id
  size_t unfinished_messages_ = 0;           // incoming ones that await FinishMessage()
  Instant sends_end_at_ = Instant::Never();  // set by LimitSends()
  uint64_t reported_subscribers_ = 0;        // the lost subscribers that Flush() has reported

  // The application's calls.
  std::map<std::string, Served> served_;
  std::map<uint64_t, OpenRequest> calls_;  // by message id
  const std::shared_ptr<CallBacklog> backlog_ = std::make_shared<CallBacklog>();
  uint64_t calls_answered_ = 0;
  uint64_t calls_failed_ = 0;
  uint64_t calls_received_ = 0;
  uint64_t calls_refused_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_BUS_DRIVER_H_
