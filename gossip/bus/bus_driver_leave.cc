// BusDriver: Finish() and the steps of a leave.
#include <algorithm>
#include <utility>

#include "gossip/base/status_macros.h"
#include "gossip/bus/bus_driver.h"
#include "sotto/coded_error.h"

namespace sotto {

void BusDriver::Finish() {
  if (fork_.InChild()) return;
  const std::lock_guard lock(*lock_);
  // The leave may already have refused a message.
  if (leave_ == Leave::kNotBegun && !is_finish_blocked_) promise_ = Promise::kGiven;
}

bool BusDriver::IsFinished() {
  if (fork_.InChild()) return false;
  const std::lock_guard lock(*lock_);
  return promise_ == Promise::kGiven;
}

void BusDriver::BlockFinish(bool is_blocked) {
  if (fork_.InChild()) return;
  const std::lock_guard lock(*lock_);
  is_finish_blocked_ = is_blocked;
  if (is_blocked) CancelFinish();
}

void BusDriver::CancelFinish() {
  if (promise_ != Promise::kGiven || is_stopped_) return;
  promise_ = leave_ == Leave::kNotBegun ? Promise::kNone : Promise::kRevoked;
  Machine().RevokeEndMarks();
  Step();
}

void BusDriver::BeginLeave(std::chrono::milliseconds timeout,
                           const std::function<void(absl::Status)>& done) {
  const std::lock_guard lock(*lock_);
  if (is_stopped_) return done(NodeStopped());
  if (leave_ == Leave::kNotBegun) leave_ = Leave::kBegun;
  if (!local_.membership().ok()) return done(leave_flush_);
  // A frozen subscriber can use up the flush's time, and the others still need their marks.
  const Instant end = Deadline(std::min(timeout, kWaitMax) * 3 / 2);
  const auto send_marks = [this, end, done] {
    leave_flush_.Update(CheckLeaveFlush());
    SendEndMarks(end, [this, done] { done(is_stopped_ ? NodeStopped() : leave_flush_); });
  };
  const Instant flush_end = Deadline(timeout);
  const auto is_done = [this, is_flushed = FlushCondition()] {
    return is_flushed() && !HasPublishedWhileCutOff();
  };
  ContinueLeave(is_done, bus::kDrainWait, flush_end,
                [this, flush_end, send_marks] { AwaitSends(flush_end, send_marks); });
}

// The gap of a verdict does not cover later messages. A member must see this process again.
bool BusDriver::HasPublishedWhileCutOff() {
  return machine_.HasPublishedSince(host_.EarliestVerdict());
}

// A subscriber that knows this process gets a gap for what it misses, so a slow one is no error.
absl::Status BusDriver::CheckLeaveFlush() {
  if (is_stopped_ || !local_.membership().ok()) return absl::OkStatus();
  // Until the node has started, the machine searches even if there is nobody to find.
  const bool is_starting = !host_.Membership().own_alive();
  if (is_starting && !host_.ExpectsMembers() && !HasUnmetMembers()) return absl::OkStatus();
  SOTTO_RETURN_IF_ERROR(CheckSubscribersKnown());
  if (!HasPublishedWhileCutOff()) return absl::OkStatus();
  return CodedError(absl::StatusCode::kDeadlineExceeded, codes::kMessageTimeout,
                    "the last published messages may not have arrived: no member has answered "
                    "this node since before it published them; if other members are running, "
                    "check TCP and UDP on the gossip port");
}

void BusDriver::AwaitSends(Instant end, std::function<void()> then) {
  // A caller ends its calls when it hears of the leave, which can overtake a large reply.
  const auto is_done = [this] { return !HasOpenSends() && !machine_.HasRepliesOnTheirWay(); };
  if (is_stopped_ || is_done() || host_.Now() >= end) return then();
  waiters_[next_waiter_++] = {is_done, std::move(then), true, [end] { return end; }};
  StepLater();
}

void BusDriver::EndLeave(Instant end, const std::function<void()>& then) {
  const std::lock_guard lock(*lock_);
  const auto finish = [this, then] {
    UnlimitSends();
    then();
  };
  // The revocation comes last, because a publish can be refused during the other wait.
  AwaitSends(end, [this, end, finish] { AwaitRevocation(end, finish); });
}

void BusDriver::ContinueLeave(std::function<bool()> condition, bus::Wait wait, Instant end,
                              std::function<void()> then) {
  const std::chrono::milliseconds timeout((end - host_.Now()).millis());
  if (timeout.count() <= 0 || condition()) return then();
  waiters_[next_waiter_++] = {std::move(condition), std::move(then), true,
                              MovingDeadline(wait, timeout)};
  StepLater();
}

void BusDriver::SendEndMarks(Instant end, const std::function<void()>& then) {
  if (is_stopped_ || !local_.membership().ok() || promise_ != Promise::kGiven) return then();
  Machine().AppendEndMarks();
  Step();
  ContinueLeave([this] { return machine_.AreEndMarksAcknowledged(); }, bus::kEndMarkWait, end,
                [this, end, then] { AwaitRevocation(end, then); });
}

void BusDriver::AwaitRevocation(Instant end, const std::function<void()>& then) {
  if (is_stopped_ || promise_ != Promise::kRevoked) return then();
  promise_ = Promise::kNone;
  const auto has_arrived = [this] { return machine_.AreEndMarksAcknowledged(); };
  if (has_arrived()) return then();
  // A subscriber may have only the mark. All get a gap by gossip, unless this node has left.
  Perform(bus::NotifyUnreachable{});
  ContinueLeave(has_arrived, bus::kEndMarkWait, end, then);
}

void BusDriver::OnLeft() {
  const std::lock_guard lock(*lock_);
  leave_ = Leave::kDone;
  UpdateMembership();
}

}  // namespace sotto
