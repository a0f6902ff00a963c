#include "gossip/agent/catalog/repeated_check.h"

#include <algorithm>
#include <utility>

namespace sotto {
namespace {

constexpr Duration kRepeatedCheckIntervalMin = Duration::Seconds(2);
// A first result that takes longer counts as not repeated until it arrives. A member is suspect for
// longer than this, so a slow check causes no gap at its death.
constexpr Duration kFirstCheckResultWait = Duration::Millis(1500);

}  // namespace

void RepeatedCheck::OnPortOpen(Instant now) {
  if (health_ != BackendHealth::kPending) return;
  pending_until_ = std::min(pending_until_, now + kFirstCheckResultWait);
  if (now >= pending_until_) health_ = BackendHealth::kUnchecked;
}

// Whatever opens the port next must pass the check first.
void RepeatedCheck::OnPortClosed() {
  health_ = BackendHealth::kFailing;
  streak_ = 0;
  Recheck();
}

void RepeatedCheck::Recheck() {
  next_request_ = std::min(next_request_, next_recheck_);
  next_decides_ = true;
}

void RepeatedCheck::OnRequest(const SharedCheck& check, Instant now) {
  requested_at_ = now;
  next_request_ = now + std::max(Duration::Millis(check.interval_ms), kRepeatedCheckIntervalMin);
  running_decides_ = std::exchange(next_decides_, false);
  if (running_decides_) next_recheck_ = now + kRepeatedCheckIntervalMin;
}

void RepeatedCheck::OnResult(const SharedCheck& check, const CheckResult& result,
                             bool has_own_port) {
  const BackendHealth shown = HealthOf(result, has_own_port);
  has_passed_ |= shown == BackendHealth::kPassing;
  if (shown == health_) streak_ = 0;
  if (shown > health_) streak_ = std::max<int64_t>(streak_, 0) + 1;
  if (shown < health_) streak_ = std::min<int64_t>(streak_, 0) - 1;
  const bool is_confirmed = streak_ > 0 ? streak_ >= check.rise : -streak_ >= check.fall;
  if (!running_decides_ && !is_confirmed) return;
  health_ = shown;
  streak_ = 0;
  if (running_decides_) RetryLoneFailure(check);
}

// The owner would not have dropped the instance for one failure, so it must not stay out for `rise`
// long intervals. The pause doubles, and each result decides until the pause reaches the interval.
void RepeatedCheck::RetryLoneFailure(const SharedCheck& check) {
  retry_pause_ = std::max(retry_pause_ * 2, kRepeatedCheckIntervalMin);
  if (health_ != BackendHealth::kFailing || retry_pause_ >= Duration::Millis(check.interval_ms)) {
    retry_pause_ = {};
    return;
  }
  next_request_ = std::min(next_request_, requested_at_ + retry_pause_);
  next_decides_ = true;
}

void RepeatedCheck::OnNotSent() {
  health_ = BackendHealth::kUnchecked;
  next_decides_ = true;
}

// A firewall or an access list may admit only the owner, and can refuse with any 4xx status.
BackendHealth RepeatedCheck::HealthOf(const CheckResult& result, bool has_own_port) const {
  if (result.reason == ServiceReason::kNone) return BackendHealth::kPassing;
  const int status = result.http_status;
  const bool is_blocked = result.is_turned_away && has_own_port;
  const bool is_denied = status == 401 || status == 403 || (status / 100 == 4 && !has_passed_);
  return is_blocked || is_denied ? BackendHealth::kUnchecked : BackendHealth::kFailing;
}

}  // namespace sotto
