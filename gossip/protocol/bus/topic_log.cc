#include "gossip/protocol/bus/topic_log.h"

#include <algorithm>
#include <string>
#include <utility>

#include "gossip/protocol/bus/waits.h"

namespace sotto::bus {

Batch& TopicLog::Add(Instant now, Batch batch) {
  if (empty()) {
    waiting_since_ = now;
    ResetPace(now);
  }
  batch.sequence = next_++;
  batch.interest = interest_;
  bytes_ += batch.cost();
  is_last_open_ = true;
  return *slots_.emplace_back(std::make_shared<Batch>(std::move(batch)));
}

void TopicLog::DropOldest() {
  bytes_ -= std::exchange(slots_[dropped_++], nullptr)->cost();
  if (dropped_ * 2 >= slots_.size()) {
    std::erase(slots_, nullptr);
    dropped_ = 0;
  }
  if (written_ > 0) --written_;
  if (empty()) is_last_open_ = false;
}

void TopicLog::Append(Instant now, std::string_view topic, std::string_view payload,
                      size_t batch_bytes) {
  Batch* batch = is_last_open_ ? batches().back().get() : nullptr;
  if (batch == nullptr || batch->sizes.empty() || batch->interest != interest_) {
    batch = &Add(now, {.topic = std::string(topic)});
  } else if (!batch->topic.empty() && batch->topic != topic) {
    batch = &Add(now, {.topic = interest_ == 0 ? std::string(topic) : std::string()});
  } else if (batch->data.size() + batch->topics.size() + payload.size() > batch_bytes ||
             batch->sizes.size() == kBatchMessagesMax) {
    // The next batch will probably be as large, so it is allocated once.
    const size_t expected = std::min(batch->data.size() + batch->topics.size(), batch_bytes);
    batch = &Add(now, {.topic = batch->topic});
    batch->data.reserve(std::max(expected, payload.size()));
  }
  bytes_ -= batch->cost();
  batch->Add(topic, payload);
  bytes_ += batch->cost();
}

void TopicLog::AppendFrom(Instant now, const TopicLog& other,
                          const std::function<bool(std::string_view)>& is_wanted) {
  for (const auto& batch : other.batches()) {
    if (is_wanted(batch->topic)) Add(now, *batch);
  }
}

void TopicLog::AppendLastPublished(Instant now, std::string_view topic, Duration age) {
  Add(now, {.topic = std::string(topic), .last_published = age});
}

void TopicLog::AppendEndMark(Instant now, uint64_t interest) {
  Add(now, {.last_published = Duration()}).interest = interest;
  is_last_open_ = false;  // Skip() must not take it for a hole
}

void TopicLog::Trim(size_t bytes_max) {
  while (bytes_ > bytes_max && batches().size() > 1) DropOldest();
}

void TopicLog::Skip(Instant now) {
  // The receiver has not seen this hole yet, so it also covers the new loss.
  if (is_last_open_ && batches().back()->topic.empty() && batches().back()->sizes.empty()) return;
  while (!empty()) DropOldest();
  ++next_;
  Add(now, {});
}

bool TopicLog::HasMessages() const {
  return std::ranges::any_of(batches(), [](const auto& batch) { return !batch->sizes.empty(); });
}

bool TopicLog::Acknowledge(Instant now, uint64_t next) {
  next = std::min(next, next_);
  if (next <= acknowledged_) return false;
  acknowledged_ = next;
  waiting_since_ = now;
  while (!empty() && batches().front()->sequence < next) DropOldest();
  return true;
}

void TopicLog::Pull(size_t bytes_max, std::vector<Frame>* out) {
  for (size_t bytes = 0; has_unwritten() && bytes < bytes_max; ++written_) {
    bytes += batches()[written_]->cost();
    pace_bytes_ += batches()[written_]->cost();
    out->emplace_back(BatchRef(batches()[written_]));
  }
  if (!has_unwritten()) is_last_open_ = false;
}

// TCP also starts slowly after a time with little traffic.
void TopicLog::ResetPace(Instant now) {
  pace_since_ = slow_start_at_ = now;
  pace_bytes_ = 0;
  is_slow_ = false;
}

void TopicLog::NoteSlowStart(Instant now) {
  // Once per measurement, so that reconnecting does not hide a slow member.
  if (!is_slow_ && slow_start_at_ <= pace_since_) slow_start_at_ = now;
}

void TopicLog::MeasurePace(Instant now, size_t bytes, Duration round_trip) {
  // The member keeps up. A far member's log may still never be empty.
  if (!has_unwritten() && bytes_ < bytes / 4) return ResetPace(now);
  const Instant since = std::max(pace_since_, slow_start_at_ + kSlowStart.At(round_trip));
  const bool is_late = now > since + kSlowPace.At(round_trip);
  if (!is_late && pace_bytes_ < bytes) return;
  is_slow_ = is_late;
  pace_since_ = now;
  pace_bytes_ = 0;
}

}  // namespace sotto::bus
