// What the bus machine knows about one process of another member.
//
// Ownership: belongs to the machine. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_BUS_PEER_H_
#define SOTTO_GOSSIP_PROTOCOL_BUS_PEER_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "gossip/protocol/bus/frames.h"
#include "gossip/protocol/bus/kept_calls.h"
#include "gossip/protocol/bus/send_queue.h"
#include "gossip/protocol/bus/topic_log.h"
#include "gossip/protocol/bus/waits.h"
#include "sotto/member.h"
#include "sotto/time.h"

namespace sotto::bus {

using StreamId = uint64_t;  // 0: none
// Whether a member may publish to a topic and receive its messages. Null allows every topic.
using TopicRule = std::function<bool(std::string_view topic)>;

// The stream that this node dials. Its end resets every field.
struct OutboundStream {
  StreamId id = 0;
  bool is_open = false;
  bool has_carried_data = false;  // more than an Interest
  bool has_asked = false;         // it has carried the start phase's question
  uint64_t interest_written = 0;  // a version of this node's Interest
  bool has_room = false;          // from the latest Ack
  bool is_in_use = false;         // it stays open while it is idle, but is not reopened
};

// What this node sends to the peer.
struct Outbound {
  OutboundStream stream;

  // These last for one session of the peer. A new session fails what may have been delivered.
  TopicLog log;
  SendQueue sends;
  uint64_t interest_acknowledged = 0;  // a version of this node's Interest

  // These last as long as the Peer.
  bool is_busy = false;      // it had work at the last step
  Instant quiet_since;       // the last frame from the peer, or the last change of is_busy
  Instant unanswered_since;  // the same, but a new stream does not reset it
  int failures = 0;          // streams that ended since the last progress
  Instant retry_at;
  std::string dial_failure;  // why the last dial failed; empty once a stream has opened
  Instant next_notice_at;    // the earliest time for another notice that the peer is unreachable
  Instant excused_until;     // a sign of life postpones the stall until then
  bool is_kept = false;      // the stream stays open while it is idle, and is reopened
  Instant heartbeat_at;      // when the last one was written
  // When this node last queued a topic message for the peer.
  std::optional<Instant> published_at;
  bool was_interest_written = false;
  bool has_end_mark = false;  // this node has queued one for the peer
};

// The stream that the peer dials. Its end resets every field.
struct InboundStream {
  StreamId id = 0;
  bool has_spoken = false;  // nothing may be written before the dialer has written
};

// What this node receives from the peer. A new session of the peer resets every field.
struct Inbound {
  InboundStream stream;
  bool is_idle = false;    // it has sent nothing for kIdleTimeout; only set while unlisted
  bool has_ended = false;  // its latest batch was a valid end mark
  Instant quiet_since;
  Instant ack_at = Instant::Never();
  size_t unacknowledged_bytes = 0;

  uint64_t next_batch = 1;
  uint64_t next_message = 1;
  std::map<uint64_t, Outcome> outcomes;  // of the latest messages
  std::set<uint64_t> unwritten_receipts;
  KeptCalls calls;
  Interest interest;    // the whole list
  size_t prefixes = 0;  // in `interest`
};

// What this node's start phase has learned from the peer.
struct StartProgress {
  bool has_answered = false;
  bool is_interest_known = false;
};

// Lasts for one process of the member, or until this node forgets that process.
struct Peer {
  enum Status : uint8_t {
    kUnlisted,  // it has dialed this node, and is not in the member list yet
    kLiving,
    kGone,
  };

  std::string name;
  BootId boot_id;
  Status status = kUnlisted;
  Duration round_trip;  // MemberInfo::round_trip at the last step
  // Each side numbers its Peer objects. A higher session means that the side lost its state.
  uint64_t session = 0;
  uint64_t remote_session = 0;  // 0: not known yet
  bool has_left = false;
  Instant gone_at;  // while kGone: the time of the last gap for its end
  TopicRule may_use_topic;
  // An earlier Peer had its subscriptions. It repeats them when it sees the new session.
  bool must_see_session = false;
  bool has_missed = false;  // its batches were discarded while it was not living
  StartProgress start;
  std::set<std::string, std::less<>> heard_topics;  // of the current subscriptions
  Outbound out;
  Inbound in;

  bool MayUse(std::string_view topic) const { return !may_use_topic || may_use_topic(topic); }
  // When a full queue stops causing back-pressure.
  Instant StallsAt() const {
    const Instant since = out.log.waiting_since();
    return std::clamp(out.excused_until, since + kStallWait.At(round_trip),
                      since + kStallWaitMax.At(round_trip));
  }
  Instant UnreachableAt() const { return out.unanswered_since + kUnreachableWait.At(round_trip); }
  // Whether published messages are queued for it. Otherwise it gets a gap if it returns.
  bool takes_messages() const { return status == kLiving || (status == kUnlisted && !in.is_idle); }
};

}  // namespace sotto::bus

#endif  // SOTTO_GOSSIP_PROTOCOL_BUS_PEER_H_
