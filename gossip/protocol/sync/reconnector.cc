#include "gossip/protocol/sync/reconnector.h"

#include <algorithm>
#include <utility>

namespace sotto {
namespace {

constexpr size_t kRetriesInFlightMax = 3;
constexpr Duration kHurrySpread = Duration::Seconds(1);
constexpr Duration kHurryEvery = Duration::Seconds(5);

}  // namespace

void Reconnector::Add(const MemberEntry& member) {
  if (member.alive) retries_.Add(ctx_.now, member.name, member.alive, ctx_.sync_rng);
}

void Reconnector::RemoveIf(const std::function<bool(const StatementRef&)>& matches) {
  retries_.RemoveIf(matches);
  std::erase_if(lost_, [this](const std::string& name) { return !retries_.Contains(name); });
  Rearm();
}

bool Reconnector::Forget(std::string_view name) {
  if (!retries_.Contains(name)) return false;
  retries_.Remove(name);
  std::erase(lost_, name);
  return true;
}

void Reconnector::OnRowRemoved(std::string_view name) {
  if (!retries_.Contains(name)) return;
  lost_.emplace_back(name);
  if (lost_.size() > ctx_.options.lost_members_max) {
    retries_.Remove(lost_.front());
    lost_.pop_front();
  }
}

bool Reconnector::OnRowAdded(std::string_view name) {
  if (!retries_.Contains(name)) return false;
  std::erase(lost_, name);
  return true;
}

void Reconnector::Rearm() {
  if (empty() || in_flight_ >= kRetriesInFlightMax) return ctx_.Cancel(TimerKind::kRetry);
  ctx_.Arm(TimerKind::kRetry, std::max(retries_.NextDue(), retry_after_));
}

void Reconnector::Hurry() {
  if (ctx_.now < hurry_after_) return;
  hurry_after_ = ctx_.now + kHurryEvery;
  retries_.ExpectAll(ctx_.now, kHurrySpread, ctx_.sync_rng);
  Rearm();
}

void Reconnector::OnTimer() {
  if (ctx_.self.IsSilent() || ctx_.self.leaving) return;
  retry_after_ = ctx_.now + ctx_.options.retry_min / 4;
  if (ctx_.self.IsActive() && in_flight_ < kRetriesInFlightMax) {
    if (auto due = retries_.TakeDue(ctx_.now, ctx_.sync_rng)) {
      ++in_flight_;
      syncs_.Begin({.reason = SyncReason::kRetry, .member = due->name}, std::move(due->to));
    }
  }
  Rearm();
}

void Reconnector::OnSyncFinished(const OpenSync& sync, SyncOutcome outcome, bool reached) {
  --in_flight_;
  if (reached && Succeeded(outcome)) Hurry();
  if (outcome == SyncOutcome::kBusy) retries_.ExpectBy(ctx_.now + syncs_.BusyPause(), sync.member);
  Rearm();
}

}  // namespace sotto
