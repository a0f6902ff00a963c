// Keeps the members' round-trip estimates current (decision 0059). Probes supply most
// measurements. The meter sends pings only after it has found a far member or a changed distance,
// so a cluster in one site has no extra traffic.
//
// Ownership: it owns the send times of unanswered pings. Threads: none. Errors: none.
#ifndef SOTTO_GOSSIP_PROTOCOL_DETECTOR_ROUND_TRIP_METER_H_
#define SOTTO_GOSSIP_PROTOCOL_DETECTOR_ROUND_TRIP_METER_H_

#include <cstddef>
#include <cstdint>
#include <map>

#include "gossip/protocol/context.h"
#include "gossip/protocol/dissemination/disseminator.h"
#include "gossip/protocol/membership/membership.h"

namespace sotto {

class RoundTripMeter {
 public:
  // A large cluster measures only so many ring successors, or all would ping each new host at once.
  static constexpr size_t kSuccessorsMeasured = 16;

  RoundTripMeter(ProtocolContext& ctx, Membership& members, Disseminator& gossip)
      : ctx_(ctx), members_(members), gossip_(gossip), next_sweep_(ctx.now) {}

  // Times a ping that is sent now. Its ack counts even after the probe has ended.
  void Track(MemberEntry& member, uint64_t nonce);
  void OnAck(MemberEntry& from, uint64_t nonce);
  // A ping from another member's meter makes this node measure that link too.
  void OnPing(MemberEntry& from, uint64_t nonce);
  // A measurement over TCP. `member` is null for a contact that is not in the table yet.
  void OnStream(MemberEntry* member, Duration measured);
  // Pings some of the members whose estimate is missing or may be outdated.
  void Sweep();
  // An ack that waited for this process says nothing about the link.
  void OnPause() { pings_.clear(); }

 private:
  struct TimedPing {
    uint32_t member = 0;
    Instant sent;
  };

  void Record(MemberEntry& member, Duration measured);
  bool MaySweep() const;
  void RecheckFarthest(Duration after);
  void Measure(MemberEntry& member);

  ProtocolContext& ctx_;
  Membership& members_;
  Disseminator& gossip_;
  std::map<uint64_t, TimedPing> pings_;  // by nonce
  bool has_far_stream_ = false;          // the kernel has measured a far member
  bool has_distance_changed_ = false;
  Instant outdated_before_ = RoundTrip::kNeverPinged;
  Instant next_sweep_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_PROTOCOL_DETECTOR_ROUND_TRIP_METER_H_
