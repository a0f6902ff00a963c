// The bus as a pure state machine: ordering, resuming, gaps, back-pressure and the life of streams,
// for topics, Send() and calls (decision 0045). machine_messages.cc has the last two.
//
// Call At(now) before the inputs. After them call Step(), perform TakeActions(), and write what
// Pull() returns for each stream in writable().
// Ownership: values. Threads: none. Errors: input for an unknown stream is ignored.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_MACHINE_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_MACHINE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "gossip/protocol/bus/frames.h"
#include "gossip/protocol/bus/gap_rules.h"
#include "gossip/protocol/bus/peer.h"
#include "gossip/protocol/bus/publisher.h"
#include "gossip/protocol/bus/start_phase.h"
#include "gossip/protocol/bus/subscriber_queue.h"
#include "gossip/protocol/bus/subscriptions.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto::bus {

// An idle stream then closes. It carries a heartbeat instead if it leads to a far subscriber, or
// has had a topic message within kTopicInUseFor.
inline constexpr Duration kIdleTimeout = Duration::Seconds(5);
inline constexpr Duration kTopicInUseFor = Duration::Minutes(2);
inline constexpr size_t kKeptStreamsMax = 64;  // to far subscribers

// Another member that supports the bus.
struct Member {
  std::string name;
  BootId boot_id;
  bool is_living = false;
  bool has_restarted = false;  // an earlier process had this name
  bool has_left = false;
  TopicRule may_use_topic{};
};

// Identifies a received Message.
struct Ticket {
  BootId boot_id;
  uint64_t session = 0;
  uint64_t remote_session = 0;
  uint64_t id = 0;
  bool is_call = false;

  bool is_own() const { return session == 0; }  // this node has called itself
};

// Answer with OnOpened or OnClosed.
struct DialStream {
  StreamId stream = 0;
  BootId boot_id;
  uint64_t session = 0;
};
struct CloseStream {
  StreamId stream = 0;
};
// Answer with FinishMessage, and after kDeferred once more.
struct DeliverMessage {
  std::string from;  // empty if this node has called itself
  Ticket ticket;
  std::shared_ptr<const std::string> payload;
  std::string call;  // as in Message
  Instant deadline;  // of a call: its caller waits no longer
};
struct SendFinished {
  Receipt receipt;
  std::string member;
  std::string why;  // for kUnreachable and kUnconfirmed, and for an expiry after a failed dial
};
// Tell these members by gossip that this node's messages do not reach them.
struct NotifyUnreachable {
  std::vector<std::string> members;
};
using Action = std::variant<DialStream, CloseStream, DeliverTopic, DeliverMessage, SendFinished,
                            NotifyUnreachable>;

class Machine {
 public:
  struct Accepted {
    StreamId stream = 0;
    uint64_t session = 0;
  };
  // For each session, the sequence that its next batch would get.
  using Position = std::map<uint64_t, uint64_t>;
  // As Protocol::RoundTripTo.
  using RoundTrips = std::function<Duration(std::string_view member)>;

  explicit Machine(
      const Limits& limits, RoundTrips round_trip_to = [](std::string_view) { return Duration(); })
      : limits_(limits),
        round_trip_to_(std::move(round_trip_to)),
        publisher_(limits),
        start_(limits) {}
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  Machine& At(Instant now) {
    now_ = now;
    return *this;
  }

  // Adds the member, or replaces what is known under its name.
  void SetMember(const Member& member);
  // It ignores a name that is not listed.
  void RemoveMember(std::string_view name);
  // The members that were set, sorted by name. `has_restarted` is not kept.
  std::vector<Member> Members() const;
  // This node has a new boot id, so the others take it for a new process. Set all members next.
  void ForgetPeers();
  JoinState join_state() const { return start_.join_state(); }
  void SetJoinState(JoinState state) { start_.SetJoinState(now_, state); }
  // Whether published messages may have subscribers that this node does not know yet.
  bool AwaitsSubscriptions() const;
  // The longest round trip to a member whose subscriptions or acknowledgements are missing.
  Duration AwaitedRoundTrip() const;

  // Call them for the first and the last subscription to a pattern.
  void Subscribe(const std::string& topic);
  void Unsubscribe(const std::string& topic);
  const Subscriptions& subscriptions() const { return subscriptions_; }
  // A gap for each member that is dead or does not serve the subscription to `topic`.
  std::vector<DeliveryRef> GapsBeforeReady(const std::string& topic) const;
  // Step() also steps the rules. Take their gaps before the actions.
  GapRules& gap_rules() { return gap_rules_; }
  // The member whose queue is full, or null if the topic has room.
  const std::string* FindBlocker(std::string_view topic) const;
  void Publish(std::string_view topic, std::span<const std::string_view> payloads);
  // Gives the subscribers of `topic`, or of all topics if it is empty, a gap.
  void ReportLoss(std::string_view topic, const TopicRule& own_rule);
  // Tells each subscriber that has acknowledged all messages that no more follow.
  void AppendEndMarks();
  void RevokeEndMarks();
  // Whether all marks and revocations are acknowledged.
  bool AreEndMarksAcknowledged() const;
  std::vector<std::string> Subscribers(std::string_view topic) const;
  Position CurrentPosition() const;
  bool IsAcknowledged(const Position& position) const;
  size_t QueuedBytes() const;
  bool HasPublishedSince(Instant time) const { return publisher_.HasPublishedSince(time); }
  // Whether something was published since the last living member was declared dead.
  bool has_published_alone() const { return has_published_alone_; }
  // The subscribers that were declared dead with unacknowledged messages.
  struct LostSubscribers {
    uint64_t count = 0;
    std::string latest;
  };
  const LostSubscribers& lost_subscribers() const { return lost_subscribers_; }
  // The living members that have not answered topic messages or subscriptions in time, sorted.
  std::vector<std::string> UnreachableMembers() const;
  // The number of messages from other members that matched a subscription.
  uint64_t received() const { return received_; }

  // Both assign the id and return it. They return 0 if too many messages or calls wait.
  uint64_t Send(const Member& to, Message message, Instant deadline);
  uint64_t CallSelf(Message call, Instant deadline);
  bool IsWindowFull(const BootId& to) const;
  // The call expires at the next Step(). Without `to`, it is one of CallSelf().
  void CancelCall(const std::optional<BootId>& to, uint64_t id);
  // Whether a reply is unwritten, or is large and unconfirmed. Only connected callers count.
  bool HasRepliesOnTheirWay() const;
  // No waiting message expires after `deadline`.
  void LimitSendDeadlines(Instant deadline);
  // The receipt gets the ticket's id.
  void FinishMessage(const Ticket& ticket, Receipt receipt);

  // Another node has dialed. Nothing: close the stream.
  std::optional<Accepted> Accept(const std::string& name, const BootId& boot_id, uint64_t session,
                                 TopicRule rule = {});
  void OnOpened(StreamId stream, uint64_t session);
  void OnClosed(StreamId stream, const std::string& why);
  void OnFrame(StreamId stream, Frame frame);
  // A part of a frame has arrived. An Ack tells the sender that the stream is slow but not dead.
  void OnPartialFrame(StreamId stream);
  // The stream is stuck although its peer is running. The host is about to repair or replace it.
  void OnPathTrouble(StreamId stream);

  // Handles the timers, and returns when to call it again at the latest.
  Instant Step();
  std::vector<Action> TakeActions() { return std::exchange(actions_, {}); }
  // The streams that had output at the last Step().
  const std::vector<StreamId>& writable() const { return writable_; }
  // Adds the stream's next frames to `out`. True if there are more.
  bool Pull(StreamId stream, std::vector<Frame>* out);

 private:
  Peer& AddPeer(const std::string& name, const BootId& boot_id);
  void RemovePeer(Peer& peer);
  void SetStatus(Peer& peer, Peer::Status status);
  // Adds the peer to `living_` or `dead_`, or with -1 takes it out.
  void Count(const Peer& peer, int change);
  void ReportReconnection();
  void SetRule(Peer& peer, TopicRule rule);
  // False if `session` is out of date.
  bool NoteSession(Peer& peer, uint64_t session);
  void Activate(Peer& peer) { active_.try_emplace(peer.session, &peer); }
  Peer* FindPeer(StreamId stream) const;
  void EndStream(Peer& peer, StreamId stream);
  void FailOutbound(Peer& peer);
  void NoteLostSubscriber(const Peer& peer);
  bool NeedsInterest(const Peer& peer) const;
  bool IsAwaited(const Peer& peer) const;
  const Peer* FindAwaited() const;
  bool MustAsk(const Peer& peer) const;
  bool HasUnwrittenInterest(const Peer& peer) const;
  bool HasTopicWork(const Peer& peer) const;
  bool HasWork(const Peer& peer) const;
  void NoteSignOfLife(Peer& peer);
  bool HasRoomForIdleStreams() const;
  void UpdateKept(Peer& peer);
  // When the stream needs its next heartbeat.
  static Instant HeartbeatDue(const Outbound& out);
  Instant StepOutbound(Peer& peer);
  Instant StepInbound(Peer& peer);
  Instant StepUnlisted(Peer& peer);
  Instant StepUnreachable(Peer& peer, NotifyUnreachable* notice);
  Instant StepStart();

  void ReportGap(const Peer& peer, GapReason reason, std::string topic = {});
  Instant StepReady();
  void Deliver(Peer& peer, const BatchRef& batch);
  void Receive(Peer& peer, BatchRef batch);
  void Receive(Peer& peer, const Interest& interest);
  void Receive(Peer& peer, Ack ack);

  // machine_messages.cc
  uint64_t Enqueue(SendQueue& sends, Message message, Instant deadline);
  void Finish(const std::string& member, std::vector<Receipt> receipts, const std::string& why);
  void LimitKeptReplies(size_t added_bytes);
  Instant StepOwnCalls();
  void Receive(Peer& peer, Message message);
  static void Receive(Peer& peer, const Settled& settled);
  void Receive(Peer& peer, Receipt receipt);

  const Limits limits_;
  const RoundTrips round_trip_to_;
  Instant now_;
  std::map<BootId, Peer> peers_;
  std::map<std::string_view, Peer*> listed_;  // by Peer::name: all but the unlisted ones
  int living_ = 0;
  int dead_ = 0;  // gone without a leave
  // By session: those that may have work, a stream or a timer, and those that are awaited.
  std::map<uint64_t, Peer*> active_;
  std::map<StreamId, Peer*> streams_;
  size_t dialing_ = 0;
  size_t kept_ = 0;
  uint64_t next_id_ = 1;  // of sessions, streams and messages
  // A removed subscriber may return, and this node then dials it. If there were too many to
  // remember, it dials every new peer.
  std::set<BootId> removed_subscribers_;
  bool has_forgotten_subscribers_ = false;

  Subscriptions subscriptions_;
  GapRules gap_rules_{subscriptions_, peers_};
  uint64_t received_ = 0;
  Publisher publisher_;
  StartPhase start_;
  bool has_published_alone_ = false;
  LostSubscribers lost_subscribers_;
  SendQueue own_calls_;
  size_t kept_reply_bytes_ = 0;  // an upper bound: the last measurement plus the later replies
  const std::string unknown_subscribers_ = "the members that this node has not reached yet";
  const DeliveryRef reconnection_gap_ =
      std::make_shared<const Delivery>(Delivery{.gap = GapReason::kOverflow});
  std::vector<Action> actions_;
  std::vector<StreamId> writable_;
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_MACHINE_H_
