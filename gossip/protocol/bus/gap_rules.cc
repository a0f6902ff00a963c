#include "gossip/protocol/bus/gap_rules.h"

#include <algorithm>
#include <cstddef>
#include <memory>

namespace sotto::bus {
namespace {

// Many more than the members' lists of ended processes can name.
constexpr size_t kRemovedPeersKept = 4'096;
// A suspend of this length is a gap. Such a node has lost packets, and may be taken for dead.
constexpr Duration kSuspendWithGap = Duration::Seconds(1);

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

// A listed process reports its losses through its stream, and its end causes a gap or has a mark.
// Only a process that outlived this node's verdict can have lost more. Another member's later
// verdict suggests that, unless that member already suspected the process at this node's verdict.
void GapRules::OnEnded(Instant now, const EndedProcess& process) {
  const Instant ended = TimeOf(now, process.age + process.silent_for);
  const auto listed = peers_.find(process.boot_id);
  if (listed != peers_.end() && listed->second.status != Peer::kUnlisted) {
    Peer& peer = listed->second;
    if (peer.status == Peer::kLiving || peer.has_left || ended <= peer.gone_at) return;
    peer.gone_at = now;
    return ReportGap(GapReason::kSenderGone, peer.name);
  }
  const auto removed = removed_.find(process.boot_id);
  if (removed == removed_.end() || ended > removed->second) OnEndsMissed(now, process.age);
}

void GapRules::OnEndsMissed(Instant now, Duration age) {
  for (std::string& topic : subscriptions_.CoverEnd(now, TimeOf(now, age))) {
    gaps_.push_back({std::move(topic),
                     std::make_shared<const Delivery>(Delivery{.gap = GapReason::kOverflow})});
  }
}

void GapRules::OnPeerRemoved(Instant now, const Peer& peer) {
  if (peer.status == Peer::kUnlisted) return;
  Instant covered_until = peer.status == Peer::kLiving ? now : peer.gone_at;
  if (peer.has_left) covered_until = Instant::Never();
  if (removed_.insert_or_assign(peer.boot_id, covered_until).second) {
    removed_order_.push_back(peer.boot_id);
  }
  if (removed_order_.size() <= kRemovedPeersKept) return;
  removed_.erase(removed_order_.front());
  removed_order_.pop_front();
}

void GapRules::OnSuspended(Instant now, Duration lasted) {
  if (lasted < kSuspendWithGap) {
    suspended_at_ = now;
    suspended_for_ = suspended_for_ + lasted;
  } else if (!subscriptions_.empty()) {
    ReportGap(GapReason::kOverflow);
  }
}

// An age includes the suspends that this node's clock has skipped.
Instant GapRules::TimeOf(Instant now, Duration age) const {
  return std::max(now - age, std::min(now - age + suspended_for_, suspended_at_));
}

}  // namespace sotto::bus
