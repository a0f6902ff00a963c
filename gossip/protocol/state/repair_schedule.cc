#include "gossip/protocol/state/repair_schedule.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "gossip/base/rate_limit.h"

namespace sotto {
namespace {

constexpr size_t kBackoffsMax = 1'024;
constexpr size_t kDifferingMax = 64;

}  // namespace

void RepairSchedule::NoteOwn(Instant now, uint64_t digest) {
  if (std::exchange(own_, digest) == digest) return;
  changed_at_ = now;
  demand_backoff_ = {std::min(demand_backoff_.until, now + limits_.settle), 0};
  by_member_.clear();
  by_digest_.clear();
  std::erase_if(differing_, [digest](const auto& entry) { return entry.second == digest; });
  if (difference_ && difference_->digest == digest) difference_.reset();
}

void RepairSchedule::NoteTheirs(Instant now, uint32_t member, uint64_t digest, bool is_urgent) {
  const bool is_settled = now >= changed_at_ + limits_.settle;
  std::erase_if(differing_, [member](const auto& entry) { return entry.first == member; });
  if (digest == own_) {
    if (difference_ && difference_->member == member) difference_.reset();
    if (is_settled && !difference_) differing_since_ = Instant::Never();
    return;
  }
  differing_since_ = std::min(differing_since_, now);
  if (!(is_settled || is_urgent || IsOverdue(now))) return;
  if (differing_.size() == kDifferingMax) differing_.erase(differing_.begin());
  differing_.emplace_back(member, digest);
  if (difference_) return;
  const auto is_paused = [now](const Backoffs& backoffs, uint64_t key) {
    const auto found = backoffs.find(key);
    return found != backoffs.end() && now < found->second.until;
  };
  if (is_paused(by_member_, member) || is_paused(by_digest_, digest)) return;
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
  if (difference_->digest) return difference_->since + limits_.settle;
  return std::max(difference_->since, demand_backoff_.until);
}

std::optional<uint32_t> RepairSchedule::TakeDue(Instant now) {
  if (now < NextDue()) return std::nullopt;
  const Difference difference = *std::exchange(difference_, std::nullopt);
  if (!difference.is_urgent && changed_at_ > difference.since && !IsOverdue(now))
    return std::nullopt;
  differing_since_ = Instant::Never();
  taken_ = difference;
  return difference.member;
}

void RepairSchedule::Finished(Instant now, bool learned) {
  // A difference that was noted during the sync may be repaired already.
  difference_.reset();
  if (learned) return;
  if (!taken_.digest) return Extend(demand_backoff_, now);
  for (Backoffs* backoffs : {&by_member_, &by_digest_}) {
    if (backoffs->size() == kBackoffsMax) backoffs->erase(backoffs->begin());
  }
  Extend(by_member_[taken_.member], now);
  Extend(by_digest_[*taken_.digest], now);
}

bool RepairSchedule::Differs(uint32_t member) const {
  return std::ranges::any_of(differing_,
                             [member](const auto& entry) { return entry.first == member; });
}

void RepairSchedule::Redirect(uint32_t member) {
  if (member == taken_.member || !taken_.digest) return;
  for (const auto& [other, digest] : differing_) {
    if (other == member) taken_ = {member, digest, taken_.since, taken_.is_urgent};
  }
}

void RepairSchedule::Extend(Backoff& backoff, Instant now) const {
  backoff.until = now + DoublingPause(limits_.settle, limits_.backoff_max, backoff.failures);
  backoff.failures = std::min(backoff.failures + 1, 64);
}

bool RepairSchedule::IsOverdue(Instant now) const {
  return now - std::min(differing_since_, now) >= limits_.busy_period;
}

}  // namespace sotto
