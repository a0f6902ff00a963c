// One member as the core keeps it: its row, and what this node concludes and remembers. Private to
// gossip/protocol.
//
// A node has one for each member, and a large cluster has many: what few of them need is made on
// demand.
#ifndef SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_ENTRY_H_
#define SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_ENTRY_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/base/rate_limit.h"
#include "gossip/protocol/membership/on_demand.h"
#include "gossip/protocol/membership/row.h"
#include "gossip/protocol/membership/suspicion.h"
#include "sotto/member.h"
#include "sotto/statement.h"
#include "sotto/time.h"

namespace sotto {

// A member's place on the ring, the same at all: FNV-1a of its name, mixed so that names that are
// alike, as those of one rack, do not stand side by side.
inline uint64_t RingPlaceOf(std::string_view name) {
  uint64_t place = 0xcbf29ce484222325;
  for (const char c : name) place = (place ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  place = (place ^ place >> 32) * 0xd6e8feb86659fd93;
  return place ^ place >> 32;
}

// The last word of a host's kernel to a stream.
enum class HostSays : uint8_t { kNothing, kTakes, kRefuses };

struct HostWord {
  HostSays says = HostSays::kNothing;  // means something if it is younger than `answered`
  Instant said_at;
  Instant refused_since;
  Instant asked_again;
};

// How often a member is told things that have nothing to do with its turn.
struct MemberLimits {
  Instant tell_after;    // its accusation to itself
  Instant ask_after;     // for O
  Instant answer_after;  // our Alive to it
  Instant stale_after;   // its O to a process that speaks with an older statement of its name
  Instant check_after;
  TokenBucket warnings;                     // what it is told unasked, since it accuses in vain
  TokenBucket wants;                        // what it asks for
  TokenBucket datagrams_out, datagrams_in;  // of applications, to it and from it
  TokenBucket event_repairs;  // requests for user events to it, and replies to its own
};

// What RoundTripMeter knows about the link to a member. It outlasts the member's restarts.
struct RoundTrip {
  static constexpr Instant kNeverPinged = Instant::FromNanos(INT64_MIN);

  Duration estimate;
  std::optional<Duration> last;  // the last measurement
  Instant pinged = kNeverPinged;
};

// What EndedExchange knows about one process of a member.
struct EndedProgress {
  enum class Seen : uint8_t { kNothing, kRunning, kDead, kLeft };

  BootId boot_id;
  Seen seen = Seen::kNothing;
  Instant suspected = Instant::Never();  // the start of its current suspicion
  uint64_t confirmed = 0;                // it has this node's entries up to this number
  uint64_t to_confirm = 0;               // this node owes it a confirmation up to this number
};

// One row of the table with what this node concludes from it.
struct MemberEntry {
  MemberEntry(uint32_t number_in, std::string_view name_in, size_t accusers_max)
      : number(number_in), name(name_in), ring_place(RingPlaceOf(name)), row(accusers_max) {}

  bool IsLiving() const { return living_slot >= 0; }
  // Whether this boot id belongs to the member's current process.
  bool Runs(const BootId& boot_id) const { return alive && alive->alive->boot_id == boot_id; }
  // Whether the member's last Alive has this capability bit.
  bool Announces(uint64_t capability) const {
    return alive && (alive->alive->capabilities & capability) != 0;
  }
  // Dead or forgotten by this node's conclusion: only a higher incarnation of the owner's returns
  // it.
  bool IsCondemned() const {
    return state == MemberState::kDead || state == MemberState::kForgotten;
  }

  const uint32_t number;
  int32_t living_slot = -1;  // index in Membership::living()
  const std::string name;
  const uint64_t ring_place;
  Row row;
  StatementRef alive;              // the last Alive seen; O itself unless O is a Leave
  StatementRef in_hash;            // what the set hash holds of it
  std::optional<BootId> found_by;  // the boot id of its present process

  std::unique_ptr<Suspicion> suspicion;  // exactly while suspect
  Instant since;                         // of `state`
  MemberState state = MemberState::kAlive;
  bool listed = false;  // it has said something of itself: without O there is no state
  bool told = false;    // the application has heard of it
  bool hidden = false;
  bool ephemeral = false;   // by the certificate of its last Alive
  bool expired = false;     // dead because its certificate has ended or is refused
  bool knows_us = false;    // a datagram bound to our boot id has come from its present process
  bool must_hello = false;  // it has not answered although it should know us: it may not

  // Probes of it since it acked a datagram, or at least a stream reached it; for `_sotto/reach`.
  enum class FirstProbe : uint8_t { kNone, kOpen, kEnded };
  FirstProbe first_probe = FirstProbe::kNone;
  uint8_t probes_since_datagram = UINT8_MAX;
  uint8_t probes_since_stream = UINT8_MAX;

  // The results of the syncs that this node started with the member's current process.
  bool has_synced = false;
  uint32_t sync_failure_order = 0;  // 0 unless the last sync failed; higher for a later failure

  Instant heard;  // when its present process was last heard, or else heard of
  // When that process last replied, which shows that it also receives. It starts like `heard`.
  Instant answered;
  Instant hello_after;
  std::optional<Duration> rtt;
  RoundTrip round_trip;
  std::optional<uint64_t> view;  // set hash of its last ack
  Instant viewed;                // when that came

  std::optional<Incarnation> refused;  // of its last word under a certificate refused since
  EndedProgress ended;
  OnDemand<HostWord> host;
  OnDemand<MemberLimits> limits;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_MEMBERSHIP_MEMBER_ENTRY_H_
