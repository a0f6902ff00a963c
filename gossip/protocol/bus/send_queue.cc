#include "gossip/protocol/bus/send_queue.h"

#include <algorithm>
#include <utility>

namespace sotto::bus {

void SendQueue::Add(Message message, Instant deadline) {
  deadline_ = std::min(this->deadline(), deadline);
  bytes_ += message.payload->size();
  const uint64_t id = message.id;
  waiting_.emplace(id, Waiting{std::move(message), deadline});
}

bool SendQueue::Remove(uint64_t id) {
  const auto it = waiting_.find(id);
  if (it == waiting_.end()) return false;
  const size_t size = it->second.message.payload->size();
  bytes_ -= size;
  if (id < cursor_) {
    --window_messages_;
    window_bytes_ -= size;
  }
  waiting_.erase(it);
  return true;
}

void SendQueue::LimitDeadlines(Instant deadline) {
  deadline_ = std::min(deadline_, deadline);
  for (auto& [id, waiting] : waiting_) waiting.deadline = std::min(waiting.deadline, deadline);
}

std::vector<Receipt> SendQueue::Expire(Instant now) {
  std::vector<Receipt> ended;
  if (now < deadline()) return ended;
  deadline_ = Instant::Never();
  for (const auto& [id, waiting] : waiting_) {
    if (waiting.deadline > now) {
      deadline_ = std::min(deadline_, waiting.deadline);
    } else {
      ended.push_back(
          {id, id < written_below_ ? Outcome::kExpiredInFlight : Outcome::kExpiredInQueue});
    }
  }
  for (const Receipt& receipt : ended) Remove(receipt.id);
  return ended;
}

std::vector<Receipt> SendQueue::FailBelow(uint64_t id) {
  std::vector<Receipt> ended;
  while (!waiting_.empty() && waiting_.begin()->first < id) {
    const uint64_t first = waiting_.begin()->first;
    ended.push_back(
        {first, first < written_below_ ? Outcome::kUnconfirmed : Outcome::kUnreachable});
    Remove(first);
  }
  return ended;
}

std::vector<Receipt> SendQueue::FailWritten() { return FailBelow(written_below_); }
std::vector<Receipt> SendQueue::FailAll() { return FailBelow(UINT64_MAX); }

bool SendQueue::CanPull() const {
  const auto next = waiting_.lower_bound(cursor_);
  return next != waiting_.end() && window_messages_ < kWindowMessages &&
         window_bytes_ + next->second.message.payload->size() <= kWindowBytes;
}

void SendQueue::Pull(std::vector<Frame>* out) {
  while (CanPull()) {
    const Message& message = waiting_.lower_bound(cursor_)->second.message;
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
}

}  // namespace sotto::bus
