#include "gossip/protocol/bus/send_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace sotto::bus {

void SendQueue::Add(Message message, Instant deadline) {
  deadline_ = std::min(this->deadline(), deadline);
  bytes_ += message.payload->size();
  if (message.is_call()) ++waiting_calls_;
  const uint64_t id = message.id;
  waiting_.emplace_hint(waiting_.end(), id, Waiting{std::move(message), deadline});
}

SendQueue::WaitingById::iterator SendQueue::Remove(WaitingById::iterator waiting) {
  const Message& message = waiting->second.message;
  bytes_ -= message.payload->size();
  if (message.is_call()) --waiting_calls_;
  if (message.id < cursor_) {
    --window_messages_;
    window_bytes_ -= message.payload->size();
  }
  return waiting_.erase(waiting);
}

bool SendQueue::OnReceipt(const Receipt& receipt) {
  const bool is_final = receipt.outcome != Outcome::kDeferred;
  const auto waiting = waiting_.find(receipt.id);
  if (waiting == waiting_.end()) {
    // If the call is unknown, an earlier Settled may have been lost.
    if (is_final) Settle(receipt.id, receipt.bytes());
    return is_final && deferred_.erase(receipt.id) > 0;
  }
  const bool is_call = waiting->second.message.is_call();
  if (!is_call && !is_final) return false;
  if (!is_final) deferred_.emplace(receipt.id, waiting->second.deadline);
  if (is_call && is_final) Settle(receipt.id, receipt.bytes());
  Remove(waiting);
  return is_final;
}

void SendQueue::Settle(uint64_t id, size_t bytes) {
  // The receiver also forgets a call at its deadline.
  if (settled_.ids.size() == kKeptCallsMax) return;
  settled_.ids.push_back(id);
  settled_bytes_ += bytes;
  is_settled_due_ |=
      settled_.ids.size() >= kSettleAfterCalls || settled_bytes_ >= kSettleAfterBytes;
}

void SendQueue::Cancel(uint64_t id) {
  deadline_ = Instant();
  if (const auto it = waiting_.find(id); it != waiting_.end()) it->second.deadline = Instant();
  if (const auto it = deferred_.find(id); it != deferred_.end()) it->second = Instant();
}

void SendQueue::LimitDeadlines(Instant deadline) {
  deadline_ = std::min(deadline_, deadline);
  for (auto& [id, waiting] : waiting_) waiting.deadline = std::min(waiting.deadline, deadline);
  for (auto& [id, own] : deferred_) own = std::min(own, deadline);
}

std::vector<Receipt> SendQueue::Expire(Instant now) {
  std::vector<Receipt> ended;
  if (now < deadline()) return ended;
  deadline_ = Instant::Never();
  const auto has_expired = [&](uint64_t id, Instant deadline, bool is_call) {
    if (deadline > now) {
      deadline_ = std::min(deadline_, deadline);
      return false;
    }
    const bool was_written = id < written_below_;
    ended.push_back({id, was_written ? Outcome::kExpiredInFlight : Outcome::kExpiredInQueue});
    if (is_call && was_written) Settle(id);
    return true;
  };
  std::erase_if(deferred_,
                [&](const auto& call) { return has_expired(call.first, call.second, true); });
  for (auto it = waiting_.begin(); it != waiting_.end();) {
    const auto& [message, deadline] = it->second;
    it = has_expired(message.id, deadline, message.is_call()) ? Remove(it) : std::next(it);
  }
  return ended;
}

std::vector<Receipt> SendQueue::FailBelow(uint64_t id, bool also_calls) {
  std::vector<Receipt> ended;
  if (also_calls) {
    for (const auto& [call, deadline] : std::exchange(deferred_, {})) {
      ended.push_back({call, Outcome::kUnconfirmed});
    }
  }
  for (auto it = waiting_.begin(); it != waiting_.end() && it->first < id;) {
    if (!also_calls && it->second.message.is_call()) {
      ++it;
      continue;
    }
    const bool was_written = it->first < written_below_;
    ended.push_back({it->first, was_written ? Outcome::kUnconfirmed : Outcome::kUnreachable});
    it = Remove(it);
  }
  return ended;
}

std::vector<Receipt> SendQueue::FailWritten() { return FailBelow(written_below_, true); }
std::vector<Receipt> SendQueue::FailAll() { return FailBelow(UINT64_MAX, true); }
std::vector<Receipt> SendQueue::FailAllButCalls() { return FailBelow(UINT64_MAX, false); }

bool SendQueue::FitsWindow(WaitingById::const_iterator waiting) const {
  return waiting != waiting_.end() && window_messages_ < kWindowMessages &&
         window_bytes_ + waiting->second.message.payload->size() <= kWindowBytes;
}

bool SendQueue::CanPull() const {
  return is_settled_due_ || FitsWindow(waiting_.lower_bound(cursor_));
}

void SendQueue::Pull(Instant now, std::vector<Frame>* out) {
  if (std::exchange(is_settled_due_, false)) {
    out->emplace_back(settled_);
    settled_.ids.clear();
    settled_bytes_ = 0;
  }
  for (auto it = waiting_.lower_bound(cursor_); FitsWindow(it); ++it) {
    auto& [message, deadline] = it->second;
    if (message.is_call()) message.timeout = std::clamp(deadline - now, {}, kCallTimeoutMax);
    cursor_ = message.id + 1;
    written_below_ = std::max(written_below_, cursor_);
    ++window_messages_;
    window_bytes_ += message.payload->size();
    out->emplace_back(message);
  }
}

void SendQueue::Rewind() {
  cursor_ = 0;
  window_messages_ = 0;
  window_bytes_ = 0;
  // The receiver writes its replies only after the new stream's first frame.
  is_settled_due_ |= awaits_replies();
}

}  // namespace sotto::bus
