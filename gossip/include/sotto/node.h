// One member of a sotto cluster, running: the protocol core with sockets, frames, statements and
// TLS. The public library.
//
//   sotto::NodeOptions options = sotto::NodeOptions::Lan();  // or Local(), Wan()
//   auto node = sotto::Node::Start(std::move(options));      // StatusOr: it says what to do
//   auto watch = (*node)->Watch([](const sotto::WatchItem& item) { … });
//   const auto view = (*node)->View();  // held: a range's temporaries end before its loop
//   for (const auto& member : view->members) …
//   (*node)->Leave(std::chrono::seconds(5));  // tell the others; the destructor does not
//
// Threads: every method may be called from any thread, also from a callback, and before an
// embedder's io_context runs. The node has threads of its own, one for the protocol, one for
// callbacks and one for the log sink, or runs where the options say. Callbacks run one at a time,
// no lock held, off the protocol's strand. Methods with a timeout block the calling thread, unless
// it is one that runs the embedder's io_context of this node, perhaps the only one: then they are
// begun, and return what their comment says.
// Ownership: the destructor stops at once and closes the sockets; it never tells the others. It
// waits for a callback or a `persist_boot` that runs, unless it is called from that callback. With
// an io_context of the embedder's, destroy the node before the io_context.
// In a forked child, calls fail with NODE_NOT_READY or return no data, and destructors do nothing.
// Errors: statuses with codes; nothing throws. What a callback throws is logged and counted. No
// globals, no signal handlers, no output of its own.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_NODE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_NODE_H_

#if __cplusplus < 202002L
#error "sotto needs C++20: -std=c++20"
#endif

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "sotto/abseil.h"
#include "sotto/case_book.h"
#include "sotto/certificate_courier.h"
#include "sotto/cluster_state.h"
#include "sotto/coded_error.h"
#include "sotto/drop_reason.h"
#include "sotto/endpoint_text.h"
#include "sotto/event.h"
#include "sotto/group_rule.h"
#include "sotto/key_courier.h"
#include "sotto/keyring.h"
#include "sotto/log.h"
#include "sotto/options.h"
#include "sotto/set_hash.h"
#include "sotto/standing.h"
#include "sotto/state_update.h"
#include "sotto/state_watch.h"
#include "sotto/topics.h"
#include "sotto/version.h"

namespace boost::asio {
class io_context;
}

namespace sotto {

// Certificates and verified statements, held once for several nodes of one process.
class SharedCache;
std::shared_ptr<SharedCache> MakeSharedCache();

// What a member said to this node alone, by Send() or SendDatagram().
struct ReceivedMessage {
  std::string from;  // its name, as its certificate has it
  std::string payload;
};

struct NodeOptions {
  // `protocol` for one site, one machine, or sites apart.
  static NodeOptions Lan();
  static NodeOptions Local();
  static NodeOptions Wan();
  // What can be told without touching the system; Start() asks it too. INVALID_ARGUMENT
  // OPTIONS_INVALID, CLUSTER_NAME_INVALID, MEMBER_NAME_INVALID, ADDRESS_INVALID, TAGS_INVALID,
  // KEY_MISSING; the message begins with the field: "protocol.gossip_fanout: must be from 1 to 64".
  absl::Status Validate() const;

  std::string cluster{};
  std::string name{};
  std::vector<std::string> bind{};       // "10.0.3.11:7950", "[::1]:0"; UDP and TCP; at least one
  std::vector<std::string> advertise{};  // empty: what is bound
  std::vector<std::string> join{};       // contacts, "host:port"
  // Addresses where a member may be, as for Knock; each is dialled once, before this member says
  // its first word. At most kHintsMax.
  std::vector<std::string> hints{};
  std::vector<Tag> tags{};
  ProtocolOptions protocol = ProtocolOptions::Lan();
  TlsMaterial tls{};
  std::vector<ClusterKeyRef> keys{};  // the first one seals; at least one
  // Keeps the keys while they change; `keys` are then those of its Keys(). Null: SetKeys alone
  // changes them, and no key passes between members.
  std::shared_ptr<KeyCourier> courier{};
  // Renews the certificate of `tls` while the node runs. Null: ReloadTls alone changes it.
  std::shared_ptr<CertificateCourier> certificates{};

  uint32_t boot_number = 1;  // persisted before Start
  // Writes a higher boot number durably; called off the strand. Null: kept in memory only.
  std::function<absl::Status(uint32_t)> persist_boot{};

  // Takes the records, one at a time, in order. One that blocks holds up no more than further
  // records: beyond some that wait they are dropped and counted. Null: silent.
  LogSink log{};
  // Where the protocol runs; null: on a thread of its own.
  boost::asio::io_context* io = nullptr;
  // Where callbacks and the log sink run. Null: on threads beside the protocol's, so that a slow
  // one never delays it; with an `io` of the embedder's, there.
  boost::asio::io_context* callbacks_io = nullptr;
  // In place of `callbacks_io`, for threads and loops of another kind: has a work run later, after
  // those before it, one at a time. Called from any thread; must neither wait nor run the work
  // itself. What has not run when the node is gone may be dropped.
  std::function<void(std::function<void()> work)> post_callback{};
  // The same for several nodes of one process: they verify and keep each certificate and statement
  // once between them, as long as they trust the same CA bundle and revocation list. Each believes
  // what the others have verified. Null: a cache of its own.
  std::shared_ptr<SharedCache> shared_cache{};
  // Takes messages of Send(), one at a time; the receipt goes out when it has returned. Return
  // within 15 s. Null: messages are refused.
  std::function<void(const ReceivedMessage&)> on_message{};
  // Takes datagrams of SendDatagram(), one at a time. Where 1,024 wait, further ones are dropped.
  // Null: all are.
  std::function<void(const ReceivedMessage&)> on_datagram{};
  // Takes over the connection of a host that asks to enroll, after its first byte, 'J'. It must
  // close the descriptor. Null: such connections are refused.
  std::function<void(int fd)> on_guest{};
  uint64_t seed = 0;  // 0: from the system's generator
  // The version that members see: at most 32 letters, digits and ".+-~". Empty: the library's.
  std::string software{};
  // Answers the `_sotto/agent` queries that daemons send to each other. Runs as a callback. Null:
  // the answer is empty.
  std::function<std::string(const ReceivedQuery&)> on_agent_query{};

  // This member's first keys and service instances. The other members never see a restarted node
  // without them. List an instance only if its port already listens; otherwise call Offer later.
  StateEntries state{};
  std::vector<Service> services{};
  // Stores this member's keys (not its services) before UpdateState publishes a change of them. It
  // runs on the caller's thread, one call at a time, and must not change the keys itself. If it
  // fails, the update fails with its status. Null: the keys are kept in memory only.
  std::function<absl::Status(const StateEntries&)> persist_state{};
  // The members that were alive when this node stopped. State() waits up to 10 s for them before it
  // is ready, unless a member that is ready supplies the state.
  std::vector<std::string> expected_members{};
  // Like `post_callback`, for the calls of `certificates` that write to the disk. They then run
  // beside the callbacks, so a hung disk does not delay those. Null: they run as callbacks.
  std::function<void(std::function<void()> work)> post_disk_work{};
  // The node knew no other member when it stopped. As on a first boot, State() then does not wait
  // for members to reconnect.
  bool was_only_member = false;
  // Whether the pause after a failed Knock grows from 10 s to 10 minutes. Otherwise it stays 10 s.
  bool backs_off_hints = true;
};

// What the node has counted since it started.
struct NodeStats {
  std::array<uint64_t, kDropReasons> drops{};  // by DropReason
  uint64_t frames_sent = 0, frames_received = 0;
  uint64_t hellos_sent = 0, hellos_received = 0;
  uint64_t udp_bytes_sent = 0, udp_bytes_received = 0;
  uint64_t sync_bytes_sent = 0, sync_bytes_received = 0;
  uint64_t syncs_equal = 0, syncs_merged = 0, syncs_failed = 0, syncs_busy = 0;
  uint64_t tls_accepted = 0, tls_dialed = 0;
  std::vector<std::pair<std::string, uint64_t>> refusals;  // by code: CERT_UNTRUSTED, …; sorted
  uint64_t frames_sealed = 0;                              // under the present sealing key
  uint64_t send_errors = 0;
  uint64_t certificates_cached = 0, statements_cached = 0;
  uint64_t messages_delivered = 0;  // to others, receipt included
  uint64_t messages_received = 0, messages_refused = 0;
  uint64_t datagrams_dropped = 0;     // there was no on_datagram, or too many waited for it
  uint64_t coordinates_rejected = 0;  // of others, and round trips that cannot be
  uint64_t callback_exceptions = 0;   // thrown by the application's callbacks
  ProtocolCounters protocol;
  uint64_t messages_failed = 0;  // queued for others, and not confirmed
  // Calls of this node, for each member that was asked. `calls_open` is the current number.
  uint64_t calls_answered = 0, calls_failed = 0, calls_open = 0;
  uint64_t calls_received = 0, calls_refused = 0;  // passed to a handler, or not
  // From 100 us to 13 s. Up to 64 items of one topic subscription count as one callback.
  TimeHistogram<100'000, 18> callback_times{};
  Duration callback_running_for{};  // zero if no callback is running now
};

// What became of one contact since this node's start.
struct ContactInfo {
  std::string address;      // as it was given
  bool configured = false;  // by NodeOptions::join, not by Join()
  bool is_self = false;     // it leads back to this node
  bool answered = false;    // a member has, at least once
  absl::Status failure;     // of the last attempt; OK while there was none, or once it has answered
};

struct ViewIndex;

// An immutable picture of the cluster as this node sees it; shared, no lock needed.
struct NodeView {
  uint64_t sequence = 0;            // rises with every change
  uint64_t epoch = 0;               // of this start of the node: whose numbers `last_item` has
  uint64_t last_item = 0;           // of subscriptions; this picture includes it
  std::vector<MemberInfo> members;  // sorted by name; this node included
  std::string leader;               // LeaderOf(members): a hint
  Standing standing;
  Incarnation incarnation;
  SetHash set_hash;
  BootId boot_id;
  std::vector<KeyId> keys;  // held, in order of installation
  KeyId sealing_key;
  AeadAlgorithm algorithm = AeadAlgorithm::kAes256Gcm;
  std::vector<Endpoint> bound;  // with the ports that were really taken
  std::vector<Endpoint> advertised;
  int64_t certificate_not_after_unix_s = 0;
  std::string certificate_subject;
  // `since`, `dies_at` of members are on this clock, and convert to it: std::chrono::steady_clock.
  Instant now;
  // The greatest part of living members whose last ack had our set hash: "views agree: a of b".
  size_t views_agree = 0, views_known = 0;
  std::vector<ContactInfo> contacts;  // in the order in which they were given
  absl::Status record_status;         // of the last attempt to store the cluster record
  // Living members that have not answered this node's topic traffic for 5 s, sorted.
  std::vector<std::string> unreachable_for_topics;
  std::vector<std::string> too_old_for_prefixes{};  // always empty; programs may still name it
  // The rules of the limited groups. A call that this node's rule forbids fails with
  // PERMISSION_DENIED NOT_PERMITTED.
  GroupRules rules{};
  MemberGroup group{};  // this node's; another member's group is in MemberInfo::owner
  // How far this host's clock is ahead of most other members' clocks; 0 if it is within 30 s.
  int64_t clock_skew_s = 0;
  // `standing.minority` is set only because of hosts that an agent remembers from before its start.
  bool is_minority_from_roster = false;
  std::shared_ptr<const ViewIndex> index{};  // internal: tells sotto's parts what has changed

  // The member with this name in any state, or null. It is valid for as long as the view.
  const MemberInfo* Find(std::string_view name) const {
    const auto member = std::ranges::lower_bound(members, name, {}, &MemberInfo::name);
    return member != members.end() && member->name == name ? &*member : nullptr;
  }
};

// What TLS and frames have refused lately, for `status` and tests: newest last, bounded.
struct Refusal {
  int64_t unix_ms = 0;
  std::string code;
  std::string peer;  // address, or name where it is known
  std::string message;
  std::optional<KeyId> peer_key = std::nullopt;  // for KEY_MISMATCH: the key that the peer uses
  // For KEY_MISMATCH and TLS_REFUSED_*: the name that the dialed peer has proven.
  std::string peer_name = {};
  // Since then, a connection with `peer_name` has succeeded. For KEY_MISMATCH: this node has
  // switched to the peer's key, or past it.
  bool is_resolved = false;
};

// First of all, and after a slow consumer lost `missed` items: everything as it is.
struct WatchSnapshot {
  std::shared_ptr<const NodeView> view;
  uint64_t missed = 0;
};
using WatchBody = std::variant<WatchSnapshot, Event, UserEvent, ReceivedQuery>;

// What a subscription hears, in order. Each item's sequence is one more than that of the item
// before; a snapshot's is that of the last item it includes (so its own is the previous one's plus
// `missed`). All subscriptions of a node share the numbers. The exception is the earlier user
// events of the first one, which take the numbers just before its first new item.
struct WatchItem {
  uint64_t epoch = 0;
  uint64_t sequence = 0;
  WatchBody body;
  std::shared_ptr<const NodeView> view;  // as of this item, or newer
};
using WatchCallback = std::function<void(const WatchItem&)>;

struct WatchOptions {
  // Items that may wait for the callback; one more, and they all go, for a snapshot.
  size_t queue_max = 1'024;
  // This subscription answers queries with Node::Answer. As long as none does, the node says to
  // each at once that there is nothing to say, so that who asks need not wait.
  bool answers_queries = false;
  // False: this subscription does not count as the first one (see Node::Watch).
  bool takes_earlier_events = true;
};

// How long a member took to answer; nothing where it has not in time.
struct PingResult {
  std::optional<Duration> udp;
  std::optional<Duration> tcp;  // over an open stream, after TLS
  std::string tls_group{};      // the key exchange of that stream; empty if it gave no answer

  // For `auto [udp, tcp] = result`.
  template <size_t Index>
  std::optional<Duration>& get() {
    return Index == 0 ? udp : tcp;
  }
  template <size_t Index>
  const std::optional<Duration>& get() const {
    return Index == 0 ? udp : tcp;
  }
};
// A query, by the hash of its statement: from Node::Query, and in ReceivedQuery::id.
using QueryId = Hash256;

struct QueryParams {
  std::string name{};
  std::string payload{};
  QueryFilter filter{};
  std::chrono::milliseconds timeout{0};  // 0: gossip interval * 16 * digits(members)
  bool acks = true;
  int relays = 0;  // answers come also through so many others; at most 5
};
using QueryReplyCallback = std::function<void(const QueryReply&)>;
using QueryEndCallback = std::function<void(const QuerySummary&)>;

// What became of a hint.
enum class KnockAnswer : uint8_t {
  kBegun,    // it is being dialled
  kLater,    // it rests after a failure, or enough others are being dialled
  kInvalid,  // no "host:port"
  kSilent,   // this node has left or is leaving, or another runs under its name
};

class Node {
 public:
  // Binds, builds TLS, and begins. ADDRESS_IN_USE, ADDRESS_INVALID, ADDRESS_UNROUTABLE,
  // CLUSTER_NAME_INVALID, MEMBER_NAME_INVALID, the certificate's codes, CERT_WRONG_NAME (it names
  // another node), OPTIONS_INVALID. What is wrong with a certificate begins with the field, and the
  // file where it is known: "tls.key_pem: /etc/app/node.key: …".
  static absl::StatusOr<std::unique_ptr<Node>> Start(NodeOptions options);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  std::shared_ptr<const NodeView> View() const;
  NodeStats Stats() const;
  std::vector<Refusal> Refusals() const;

  // Calls `callback` with a snapshot, then with every change, until the handle is destroyed. The
  // handle may be destroyed anywhere, also in the callback; elsewhere that waits for a call under
  // way, and none follows. It may outlive the node.
  // After its snapshot, the node's first subscription also gets the user events that have arrived
  // since the start, up to the last 1,024. If any are missing, kEventsMissed precedes them.
  class Subscription;
  std::unique_ptr<Subscription> Watch(WatchCallback callback, WatchOptions options = {});

  // The state and the services of all members. Never null. It does not wait for the node, and it
  // includes every update that has returned.
  ClusterStateRef State() const;
  // Runs `watcher` as a callback until the handle is destroyed; see Watch for the handle.
  // WatchPrefix and WatchService (state_watch.h) make watchers.
  std::unique_ptr<Subscription> WatchState(StateWatcher watcher);
  // Changes this member's document atomically, and returns its version. The other members get
  // about five versions a second at most, always with the last. After an error nothing has changed.
  // Errors: those of ApplyStateUpdate, CheckStateVersion and NodeOptions::persist_state.
  // FAILED_PRECONDITION NODE_NOT_READY: the update sets a key or offers an instance after Leave().
  absl::StatusOr<uint64_t> UpdateState(const StateUpdate& update);
  // Adds an instance or replaces the one with the same id, for example to report its health.
  absl::Status Offer(Service service);
  absl::Status Withdraw(std::string_view id);

  // Adds contacts and waits until each has answered or failed once, or `timeout` has passed; gives
  // how many answered. UNAVAILABLE JOIN_FAILED: none did, with the reason of each; they are tried
  // again indefinitely. 0: only started. The first call on a node that has never had a peer
  // makes State() not ready until the node has fetched the cluster's state.
  absl::StatusOr<int> Join(const std::vector<std::string>& contacts,
                           std::chrono::milliseconds timeout);
  // Dials an address once, on the word of somebody who need not be believed, such as a row of a
  // database. A member of this cluster that answers there is joined as through a contact; anybody
  // else is forgotten, and dialled again only after a pause that grows. Never waits.
  KnockAnswer Knock(std::string_view address);
  // Says goodbye and waits until it was heard, or `timeout` passed (DEADLINE_EXCEEDED: it was still
  // sent). The node stays up, silent. Begun only: OK.
  // If it can wait, it first flushes the topics for up to 2 s, or longer for far subscribers, and
  // waits for the messages of Send() and SendAsync(). That takes at most half of `timeout`. The
  // remaining messages then fail, and new ones get NODE_NOT_READY until the leave has ended.
  // Every `done` runs before it returns, unless it is called from a callback or cannot wait. With
  // `post_callback`, do not call it on the thread that runs the callbacks while a `done` is due.
  // DEADLINE_EXCEEDED MESSAGE_TIMEOUT: the node has left, but a `done` has not finished in time, or
  // the node has published before it learned who subscribes or while it was cut off. Subscribers
  // may then have got neither the messages nor a gap, and later calls return the error again.
  absl::Status Leave(std::chrono::milliseconds timeout);
  // Says something to every member, this one included; each subscription hears it once. Names: 1 to
  // 64 bytes of [A-Za-z0-9._:/-], a letter or a digit first. INVALID_ARGUMENT EVENT_INVALID,
  // SAID_NAME_RESERVED, EVENT_TOO_LARGE (the message says how long the payload may be);
  // RESOURCE_EXHAUSTED EVENT_RATE_LIMITED (… and how long to wait); FAILED_PRECONDITION
  // NODE_NOT_READY.
  absl::Status SendEvent(std::string_view name, std::string_view payload, bool coalesce = true);
  // Asks every member that the filter matches. `on_reply` is called for each ack and answer,
  // `on_end` once, when all have answered or the time is over; either may be null. Beside names of
  // the application's, `_sotto/ping` (an empty answer) and `_sotto/reach` (whom the member has
  // reached lately) are answered by every node.
  // As SendEvent, and QUERY_INVALID, RESOURCE_EXHAUSTED QUERY_LIMIT.
  absl::StatusOr<QueryId> Query(QueryParams params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end);
  // Answers a ReceivedQuery, once. NOT_FOUND QUERY_UNKNOWN: answered already, over, or never heard;
  // INVALID_ARGUMENT ANSWER_TOO_LARGE: more than 1024 bytes, or than one datagram holds.
  absl::Status Answer(const QueryId& query, std::string_view payload);
  // NOT_FOUND MEMBER_UNKNOWN. FAILED_PRECONDITION: it is this node.
  absl::Status Forget(std::string_view name);
  // The rule of another member's group. Empty: not limited. An unknown member may use nothing.
  std::optional<GroupRule> RuleOf(std::string_view member) const;
  // Why this member, or this node itself, was suspected: its last 8 cases, the newest last. Empty
  // for who never was. Instants are of the monotonic clock, as those of events.
  std::vector<SuspicionCase> CasesOf(std::string_view member) const;
  // The certificates in use, without the private key.
  TlsMaterial Tls() const;
  // The CAs, revocations and cluster record in use. Never null.
  TrustStoreRef Trust() const;
  // Adds signed lines (sotto/cluster_record.h) to this node's record, which applies them at
  // once and stores them soon. Members get them at their next TLS connection with this node.
  // INVALID_ARGUMENT RECORD_INVALID: no trusted CA signed one of the lines.
  absl::Status MergeRecord(std::string_view lines);
  // What each member has signed its last word with; nobody who is known by hearsay alone.
  std::map<std::string, CertificateRef> MemberCertificates() const;
  // INVALID_ARGUMENT TAGS_INVALID: keys twice, not of the alphabet, or more than kTagsBytesMax.
  absl::Status SetTags(std::vector<Tag> tags);
  // New certificates, CA bundle or CRL. Checked whole before anything changes; verdicts on
  // everybody's statements are redone, members whose certificate is refused now no longer count as
  // alive, and their streams are cut.
  absl::Status ReloadTls(const TlsMaterial& tls);
  // Keys of the ring: installs what is new, seals with `sealing`, removes what is not listed. From
  // the first call on the program keeps the keys: a courier is stopped.
  absl::Status SetKeys(std::vector<ClusterKeyRef> keys, KeyId sealing);
  // The same with what the courier's Keys() says in this moment.
  absl::Status RefreshKeys();
  // Opens a stream to some member soon, so that a wrapped key that we lack may come over it.
  void SeekKeys();
  // The same with this member, if it is alive.
  void SeekKeys(std::string_view member);
  // Says something to one member, over TLS, and waits until its application has taken it. Payload
  // up to 1 MiB; those to one member arrive in order. At most once, also across a
  // reconnect. Begun only: OK if the message was queued; use SendAsync() to learn the outcome.
  // Takes 30 s at most, whatever `timeout`. In a callback, it returns MESSAGE_UNCONFIRMED if that
  // callback still blocks an incoming message or call after 250 ms.
  //   surely not delivered: MEMBER_UNKNOWN, MEMBER_IS_SELF, MESSAGE_TOO_LARGE, MEMBER_UNREACHABLE,
  //     MEMBER_BUSY, MESSAGE_REFUSED (it has no on_message), MESSAGES_EXHAUSTED (too many wait
  //     here)
  //   perhaps: MESSAGE_TIMEOUT, MESSAGE_UNCONFIRMED (the connection broke), MESSAGE_FAILED (its
  //     callback threw)
  absl::Status Send(std::string_view member, std::string_view payload,
                    std::chrono::milliseconds timeout);
  // Send() without waiting. An error means that the message was not queued, and `done` is not
  // called. After OK, `done` runs once as a callback with the result of the delivery, unless the
  // node is destroyed first. Leave() waits for it. `done` may be null.
  absl::Status SendAsync(std::string_view member, std::string payload,
                         std::chrono::milliseconds timeout, std::function<void(absl::Status)> done);
  // Publish and subscribe. The reference is valid for as long as the node.
  Topics& topics();
  // Says something to one member by one datagram, encrypted like all else: it arrives once or not
  // at all, and nobody tells which. For what a later word replaces. Payload up to 1024 bytes, or
  // what one packet holds (`protocol.packet_bytes_max`). Never waits. A member without on_datagram,
  // or of a version that knows no datagrams, passes over it. The receiver rejects repeats even
  // after it has forgotten the sender, for the last 65,536 such senders.
  //   NOT_FOUND MEMBER_UNKNOWN; FAILED_PRECONDITION MEMBER_IS_SELF, NODE_NOT_READY;
  //   INVALID_ARGUMENT DATAGRAM_TOO_LARGE; UNAVAILABLE MEMBER_UNREACHABLE: it is not alive;
  //   RESOURCE_EXHAUSTED DATAGRAM_RATE_LIMITED: more than 256 a second to this member.
  absl::Status SendDatagram(std::string_view member, std::string_view payload);
  // Asks a member by datagram and over a stream, whatever is concluded of it; returns when both
  // have been answered or `timeout` has passed. Begun only: FAILED_PRECONDITION MUST_NOT_BLOCK.
  // NOT_FOUND MEMBER_UNKNOWN; FAILED_PRECONDITION MEMBER_IS_SELF; RESOURCE_EXHAUSTED
  // PINGS_EXHAUSTED.
  absl::StatusOr<PingResult> Ping(std::string_view member, std::chrono::milliseconds timeout);
  // The round trip between two members, estimated from network coordinates; between this node and
  // one whose coordinate is not known yet, the last that was measured. NOT_FOUND MEMBER_UNKNOWN;
  // UNAVAILABLE RTT_UNKNOWN.
  absl::StatusOr<Duration> Rtt(std::string_view a, std::string_view b) const;
  // Waits until the strand has run everything posted before; false after `timeout`. A watchdog's
  // and a test's question: is the loop alive?
  bool IsResponsive(std::chrono::milliseconds timeout);

 private:
  friend class NodeInternals;
  Node();
  class Impl;
  std::shared_ptr<Impl> impl_;
};

class Node::Subscription {
 public:
  ~Subscription();
  Subscription(const Subscription&) = delete;
  Subscription& operator=(const Subscription&) = delete;

 private:
  friend class Node;
  Subscription();
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace sotto

template <>
struct std::tuple_size<sotto::PingResult> : std::integral_constant<size_t, 2> {};
template <size_t Index>
struct std::tuple_element<Index, sotto::PingResult> {
  using type = std::optional<sotto::Duration>;
};

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_NODE_H_
