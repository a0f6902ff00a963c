#include "gossip/protocol/state/repair_schedule.h"

#include <algorithm>
#include <utility>

#include "gossip/base/rate_limit.h"

namespace sotto {

void RepairSchedule::NoteOwn(Instant now, uint64_t digest) {
  if (std::exchange(own_, digest) == digest) return;
  changed_at_ = now;
  fruitless_ = 0;
  not_before_ = std::min(not_before_, now + limits_.settle);
  if (difference_ && difference_->digest == digest) difference_.reset();
}

void RepairSchedule::NoteTheirs(Instant now, uint32_t member, uint64_t digest, bool is_urgent) {
  const bool is_settled = now >= changed_at_ + limits_.settle;
  if (digest == own_) {
    if (difference_ && difference_->member == member) difference_.reset();
    if (is_settled && !difference_) differing_since_ = Instant::Never();
    return;
  }
  differing_since_ = std::min(differing_since_, now);
  if (difference_ || !(is_settled || is_urgent || IsOverdue(now))) return;
  difference_ = Difference{member, digest, now, is_urgent};
}

void RepairSchedule::Demand(Instant now, uint32_t member) {
  difference_ = Difference{member, std::nullopt, now, true};
}

void RepairSchedule::CancelDemand() {
  if (difference_ && !difference_->digest) difference_.reset();
}

Instant RepairSchedule::NextDue() const {
  if (!difference_) return Instant::Never();
  const Duration wait = difference_->digest ? limits_.settle : Duration();
  return std::max(difference_->since + wait, not_before_);
}

std::optional<uint32_t> RepairSchedule::TakeDue(Instant now) {
  if (now < NextDue()) return std::nullopt;
  const Difference difference = *std::exchange(difference_, std::nullopt);
  if (!difference.is_urgent && changed_at_ > difference.since && !IsOverdue(now))
    return std::nullopt;
  differing_since_ = Instant::Never();
  return difference.member;
}

void RepairSchedule::Finished(Instant now, bool learned) {
  // A difference that was noted during the sync may be repaired already.
  difference_.reset();
  if (learned) return;
  not_before_ = now + DoublingPause(limits_.settle, limits_.backoff_max, fruitless_);
  fruitless_ = std::min(fruitless_ + 1, 64);
}

bool RepairSchedule::IsOverdue(Instant now) const {
  return now - std::min(differing_since_, now) >= limits_.busy_period;
}

}  // namespace sotto
