#include "gossip/protocol/bus/gap_rules.h"

#include <algorithm>
#include <memory>

#include "gossip/protocol/bus/waits.h"

namespace sotto::bus {
namespace {

// A process needs about this long to join, publish and end, because its first Publish() waits at
// most this long for a silent member.
constexpr Duration kPauseWithGap = kFirstPublishWait.floor;
// A node with subscriptions steps at least this often. The protocol's timers can be too far apart
// to show such a pause. The part of a pause before the next timer goes unnoticed.
constexpr Duration kPauseCheckEvery = Duration::Millis(500);
// After a pause, the members can consider this node dead until its refutation has spread.
constexpr Duration kSecondGapAfter = Duration::Seconds(5);

}  // namespace

void GapRules::ReportGap(GapReason reason, const std::string& from) {
  gaps_.push_back({{}, std::make_shared<const Delivery>(Delivery{from, nullptr, reason})});
}

// With an outage tolerance, a node that is cut off does not declare the other members dead.
void GapRules::OnReconnected(const Standing& standing) {
  bool has_ended = !standing.isolated && std::exchange(is_isolated_, false);
  has_ended |= !standing.minority && std::exchange(is_minority_, false);
  if (has_ended) ReportGap(GapReason::kOverflow);
}

void GapRules::OnUnreachableNotice(const std::string& from) {
  ReportGap(GapReason::kSenderUnreachable, from);
}

// This node never learns of a publisher that came and went while it was paused.
void GapRules::OnPause(Instant now, Duration lasted) {
  if (lasted < kPauseWithGap || subscriptions_.empty()) return;
  ReportGap(GapReason::kOverflow);
  second_gap_at_ = now + kSecondGapAfter;
}

void GapRules::Step(Instant now) {
  if (now >= step_at_) OnPause(now, now - std::exchange(step_at_, Instant::Never()));
  if (now < second_gap_at_) return;
  second_gap_at_ = Instant::Never();
  ReportGap(GapReason::kOverflow);
}

Instant GapRules::ScheduleStep(Instant now, Instant next) {
  if (subscriptions_.empty()) return next;
  step_at_ = std::clamp(std::min(next, step_at_), now, now + kPauseCheckEvery);
  return step_at_;
}

}  // namespace sotto::bus
