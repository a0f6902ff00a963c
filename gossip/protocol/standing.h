// How a node stands in its cluster, and what it has counted: what the core tells of itself.
#ifndef SOTTO_GOSSIP_PROTOCOL_STANDING_H_
#define SOTTO_GOSSIP_PROTOCOL_STANDING_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "gossip/protocol/time_histogram.h"

namespace sotto {

using RttHistogram = TimeHistogram<100'000, 15>;            // 100 us to 1.6 s
using SuspicionHistogram = TimeHistogram<100'000'000, 12>;  // 100 ms to 205 s

// The kinds of events that are about a member come first in EventKind.
inline constexpr size_t kMemberEventKinds = 9;

struct ProtocolCounters {
  std::array<uint64_t, kMemberEventKinds> member_events{};  // by EventKind
  RttHistogram probe_rtt;                                   // of probes that were acked directly
  // How long members were suspected, before they answered or were called dead.
  SuspicionHistogram refuted_after, died_after;
  uint64_t probes = 0;
  uint64_t probes_answered = 0;
  uint64_t probes_failed = 0;
  uint64_t probes_voided = 0;
  uint64_t sends_refused = 0;  // datagrams that this machine did not let out
  uint64_t loop_lags = 0;      // late turns of the event loop that told on our health
  uint64_t indirect_asked = 0;
  uint64_t checks = 0;  // pings of members that others accuse
  uint64_t refutations = 0;
  uint64_t accusations_ignored = 0;  // rate limit, or a signer whose last 8 were all refuted
  uint64_t syncs_started = 0;
  uint64_t ignored = 0;  // input without sense or out of place
  // User events: said here; handed to the application; heard again; below what is kept; beyond
  // their sender's rate; too far ahead of the clock.
  uint64_t events_sent = 0, events_delivered = 0, events_duplicate = 0, events_old = 0;
  uint64_t events_rate_limited = 0, events_ahead = 0;
  // Queries: asked here; handed to the application or answered by this node itself; not new, or of
  // a former life; acks and answers to our own that came in time, too late, or from members not
  // asked; answers sent, sent again, and passed on for others.
  uint64_t queries_sent = 0, queries_resent = 0, queries_delivered = 0, queries_old = 0;
  uint64_t replies_heard = 0, replies_late = 0, replies_unasked = 0, replies_duplicate = 0;
  uint64_t answers_sent = 0, answers_resent = 0, answers_relayed = 0;
  // Datagrams of applications: sent; heard; beyond their sender's rate.
  uint64_t datagrams_sent = 0, datagrams_heard = 0, datagrams_rate_limited = 0;
  // Member state: versions that this node signed; versions received by datagram and over TLS;
  // deltas and documents that did not match their signed hash; syncs that this node started.
  uint64_t state_signed = 0, state_deltas = 0, state_fetched = 0, state_rejected = 0;
  uint64_t state_syncs = 0;
};

// Whether what others send by themselves comes in, at the addresses of this node's own Alive.
enum class Inbound : uint8_t {
  kFine,         // a datagram has lately, or nobody is there to send one
  kStreamsOnly,  // no datagram, but a stream that another member opened
  kNothing,      // neither: others answer only over what this node opens itself
};

// How this node stands.
struct Standing {
  bool announced = false;  // our Alive is out
  bool isolated = false;   // nobody is heard, or nobody answers although others are heard
  bool minority = false;   // less than half of the known members are alive here
  bool name_conflict = false;
  bool leaving = false;
  bool left = false;
  int health_score = 0;  // 0 is healthy
  // Living members to whom this machine refused a datagram, until they are known to get ours again.
  size_t sends_refused = 0;
  size_t broadcasts_queued = 0;
  Inbound inbound = Inbound::kFine;
  // Members that have found this node unreachable again and again in the last minutes, by datagram
  // and by stream, although it answers. Two or more, so that one alone can claim nothing; sorted.
  std::vector<std::string> doubted_by;
  // Live members that reply only through relays, neither by UDP nor by TCP; sorted.
  std::vector<std::string> relayed;
};

// How far the others' tables agree with ours, by the set hashes of their last acks.
struct ViewAgreement {
  size_t agree = 0;  // living members whose last ack had our hash
  size_t known = 0;  // living members whose last ack says something of the present table
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_STANDING_H_
