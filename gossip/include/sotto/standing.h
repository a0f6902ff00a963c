// The status and the counters that the protocol core reports about this node.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_STANDING_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_STANDING_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sotto/time_histogram.h"

namespace sotto {

using RttHistogram = TimeHistogram<100'000, 15>;            // 100 us to 1.6 s
using SuspicionHistogram = TimeHistogram<100'000'000, 12>;  // 100 ms to 205 s

// The member events are the first values of EventKind.
inline constexpr size_t kMemberEventKinds = 9;

struct ProtocolCounters {
  std::array<uint64_t, kMemberEventKinds> member_events{};  // by EventKind
  RttHistogram probe_rtt;                                   // of probes that were acked directly
  // How long suspicions lasted until the member refuted them or was declared dead.
  SuspicionHistogram refuted_after, died_after;
  uint64_t probes = 0;
  uint64_t probes_answered = 0;
  uint64_t probes_failed = 0;
  uint64_t probes_voided = 0;
  uint64_t sends_refused = 0;  // datagrams that the kernel refused to send
  uint64_t loop_lags = 0;      // event loop delays that counted against local health
  uint64_t indirect_asked = 0;
  uint64_t checks = 0;  // pings of members that others accuse
  uint64_t refutations = 0;
  uint64_t accusations_ignored = 0;  // rate limit, or a signer whose last 8 were all refuted
  uint64_t syncs_started = 0;
  uint64_t ignored = 0;  // invalid or unexpected input
  // User events: sent; delivered to the application; duplicates; older than the history; over the
  // sender's rate limit; too far ahead of the Lamport clock.
  uint64_t events_sent = 0, events_delivered = 0, events_duplicate = 0, events_old = 0;
  uint64_t events_rate_limited = 0, events_ahead = 0;
  // Queries: sent; resent; delivered to the application or answered internally; already seen or
  // from an earlier run. Replies to our queries: in time; late; from members that were not asked;
  // duplicates. Answers: sent; resent; relayed for other members.
  uint64_t queries_sent = 0, queries_resent = 0, queries_delivered = 0, queries_old = 0;
  uint64_t replies_heard = 0, replies_late = 0, replies_unasked = 0, replies_duplicate = 0;
  uint64_t answers_sent = 0, answers_resent = 0, answers_relayed = 0;
  // Application datagrams: sent; received; over the sender's rate limit.
  uint64_t datagrams_sent = 0, datagrams_heard = 0, datagrams_rate_limited = 0;
  // Member state: versions that this node signed; versions received by datagram and over TLS;
  // deltas and documents that did not match their signed hash; syncs that this node started.
  uint64_t state_signed = 0, state_deltas = 0, state_fetched = 0, state_rejected = 0;
  uint64_t state_syncs = 0;
  uint64_t forbidden = 0;  // statements and datagrams that the sender's group rule forbids
};

// Whether other members can reach this node at its advertised addresses.
enum class Inbound : uint8_t {
  kFine,         // a datagram arrived recently, or there is no member to send one
  kStreamsOnly,  // only TCP connections arrive
  kNothing,      // members respond only on connections that this node opens
};

// This node's status in the cluster.
struct Standing {
  bool announced = false;  // our Alive has been published
  bool isolated = false;   // no traffic arrives, or traffic arrives but no acks
  bool minority = false;   // less than half of the known members are alive here
  bool name_conflict = false;
  bool leaving = false;
  bool left = false;
  int health_score = 0;  // 0 is healthy
  // Live members to which the kernel refused a datagram. Each counts until delivery is confirmed.
  size_t sends_refused = 0;
  size_t broadcasts_queued = 0;
  Inbound inbound = Inbound::kFine;
  // Members that repeatedly failed to reach this node over UDP and TCP in the last minutes, sorted.
  // Empty if there is only one, so one member cannot cause a finding.
  std::vector<std::string> doubted_by;
  // Live members that reply only through relays, neither by UDP nor by TCP; sorted.
  std::vector<std::string> relayed;
  // This node currently cannot decrypt the frames of most live members.
  bool has_key_errors = false;
};

// How many members have the same table as this node, judged by the set hashes in their last acks.
struct ViewAgreement {
  size_t agree = 0;  // live members whose last ack had our hash
  size_t known = 0;  // live members whose last ack is recent enough to compare
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_STANDING_H_
