#include "gossip/protocol/detector/round_trip_meter.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <utility>
#include <vector>

#include "gossip/protocol/probe_times.h"
#include "gossip/protocol/reply_wait.h"

namespace sotto {
namespace {

// A shorter round trip, or a smaller change, hardly affects any wait.
constexpr Duration kNegligibleTrip = Duration::Millis(100);
constexpr Duration kPingRemembered = kRoundTripMax * 3;
constexpr size_t kPingsPerSweep = 8;
// The upper bits of a meter's nonce. They are so many that a random nonce practically never
// matches.
constexpr int kMeterMarkShift = 24;
constexpr uint64_t kMeterMark = 0x72'7474'7274;
constexpr uint64_t kFarStreamMark = kMeterMark + 1;  // a kernel has measured a far member

bool IsOtherDistance(Duration a, Duration b) {
  const auto [low, high] = std::minmax(a, b);
  return high - low > std::max(kNegligibleTrip, low / 3);
}

}  // namespace

void RoundTripMeter::Track(MemberEntry& member, uint64_t nonce) {
  std::erase_if(pings_,
                [this](const auto& ping) { return ctx_.now - ping.second.sent > kPingRemembered; });
  pings_[nonce] = {member.number, ctx_.now};
  member.round_trip.pinged = ctx_.now;
}

void RoundTripMeter::OnAck(MemberEntry& from, uint64_t nonce) {
  const auto ping = pings_.find(nonce);
  if (ping == pings_.end() || ping->second.member != from.number) return;
  const Duration measured = ctx_.now - ping->second.sent;
  pings_.erase(ping);
  from.rtt = measured;
  Record(from, measured);
}

// Two meters must not ping each other forever, so a recent ping is enough.
void RoundTripMeter::OnPing(MemberEntry& from, uint64_t nonce) {
  const uint64_t mark = nonce >> kMeterMarkShift;
  if (mark != kMeterMark && mark != kFarStreamMark) return;
  if (mark == kFarStreamMark && !std::exchange(has_far_stream_, true)) has_distance_changed_ = true;
  if (from.round_trip.pinged <= ctx_.now - kPingRemembered) Measure(from);
}

// A TCP proxy makes a member look near, so TCP lowers only an estimate that has no other source.
void RoundTripMeter::OnStream(MemberEntry* member, Duration measured) {
  if (measured > kNegligibleTrip && !std::exchange(has_far_stream_, true)) {
    has_distance_changed_ = true;
  }
  if (!member) return members_.NoteContactRoundTrip(measured);
  RoundTrip& known = member->round_trip;
  if (member->rtt && measured <= known.estimate) return;
  // A stalled process does not affect the kernel's measurement, so it needs no second one.
  if (known.last) known.last = measured;
  Record(*member, measured);
}

// The estimate is the lower of the last two measurements, so one slow reply does not raise it. An
// unexpected measurement is repeated at once. That tells a longer path from a process that stalled.
void RoundTripMeter::Record(MemberEntry& member, Duration measured) {
  if (!ctx_.options.quick_checks) return;
  const RoundTrip before = member.round_trip;
  measured = std::min(measured, MaySweep() ? kRoundTripMax : kNegligibleTrip);
  const Duration estimate = std::min(before.last.value_or(measured), measured);
  member.round_trip.last = measured;
  members_.SetRoundTrip(member, estimate);
  if (before.last && IsOtherDistance(before.estimate, estimate)) has_distance_changed_ = true;
  if (IsOtherDistance(before.estimate, measured)) Measure(member);
}

// Busy hosts also reply late, and more pings would make a large cluster busier. There, only a
// kernel's measurement shows that the network is the cause.
bool RoundTripMeter::MaySweep() const {
  return has_far_stream_ || members_.living().size() <= kSuccessorsMeasured;
}

// Many waits follow the farthest member, so an estimate from a busy moment must not last.
void RoundTripMeter::RecheckFarthest(Duration after) {
  for (MemberEntry* member : members_.living()) {
    if (member->round_trip.estimate != members_.LongestRoundTrip()) continue;
    if (member->round_trip.pinged < ctx_.now - after) Measure(*member);
    return;
  }
}

void RoundTripMeter::Sweep() {
  const bool has_far_member = members_.LongestRoundTrip() > kNegligibleTrip;
  if (has_far_member) RecheckFarthest(MaySweep() ? kPingRemembered * 2 : kRoundTripMax);
  if (!MaySweep()) return;
  if (!has_far_member && !has_distance_changed_ && ctx_.now >= next_sweep_) return;
  const std::vector<MemberEntry*> others = members_.living().size() > kCheckersMax
                                               ? members_.RingSuccessors(kSuccessorsMeasured)
                                               : members_.living();
  // This pause keeps the sweeps cheaper than the probes, even on an erratic network.
  const Duration pause = ctx_.options.probe_interval * 2 * std::ssize(others);
  if (has_distance_changed_ && ctx_.now >= next_sweep_) {
    has_distance_changed_ = false;
    outdated_before_ = ctx_.now;
    next_sweep_ = ctx_.now + pause;
  }
  size_t sent = 0;
  for (MemberEntry* member : others) {
    const Instant pinged = member->round_trip.pinged;
    const bool is_missing = has_far_member && !member->rtt && pinged < ctx_.now - pause;
    if (!is_missing && pinged >= outdated_before_) continue;
    Measure(*member);
    if (++sent == kPingsPerSweep) return;
  }
}

void RoundTripMeter::Measure(MemberEntry& member) {
  if (!ctx_.self.IsParticipating() || !member.IsLiving()) return;
  uint64_t nonce = ctx_.nonce_rng.Next();
  const uint64_t mark = has_far_stream_ ? kFarStreamMark : kMeterMark;
  if (MaySweep()) nonce = mark << kMeterMarkShift | nonce >> (64 - kMeterMarkShift);
  Track(member, nonce);
  gossip_.Send(member, {{Ping{nonce}}, {}});
}

}  // namespace sotto
