#include "gossip/bus/topic_subscriber.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kTakeBytes = size_t{256} << 10;
// After this many callbacks, the node's other callbacks run.
constexpr size_t kItemsPerTurn = 64;

TopicItems ItemsOf(std::vector<bus::DeliveryRef> deliveries) {
  TopicItems out;
  size_t count = 0;
  for (const auto& delivery : deliveries) {
    count += delivery->batch ? delivery->batch->sizes.size() : 1;
  }
  out.items.reserve(count);
  out.storage.reserve(deliveries.size());
  for (bus::DeliveryRef& delivery : deliveries) {
    if (delivery->batch) {
      delivery->batch->ForEach([&](std::string_view topic, std::string_view payload) {
        out.items.push_back({.from = delivery->from, .payload = payload, .topic = topic});
      });
    } else if (delivery->gap) {
      out.items.push_back({TopicItem::kGap, delivery->from, {}, *delivery->gap});
    } else {
      out.items.push_back({TopicItem::kReady});
    }
    out.storage.push_back(std::move(delivery));
  }
  return out;
}

}  // namespace

TopicSubscriber::TopicSubscriber(std::shared_ptr<CallbackRunner> runner, Topics::Callback callback,
                                 SubscribeOptions options, std::shared_ptr<GapCounts> gaps)
    : runner_(std::move(runner)),
      options_(std::move(options)),
      gaps_(std::move(gaps)),
      has_callback_(callback != nullptr),
      callback_(std::move(callback)),
      queue_(options_.queue_bytes_max) {}

void TopicSubscriber::Push(bus::DeliveryRef delivery) {
  if (delivery->gap) CountGap(*delivery->gap);
  std::unique_lock lock(mutex_);
  const bool was_empty = queue_.empty();
  if (!queue_.Push(std::move(delivery))) CountGap(GapReason::kSlowSubscriber);
  lock.unlock();
  if (was_empty) {
    filled_.notify_all();
    if (has_callback_) ScheduleCallbacks();
    if (options_.on_available) options_.on_available();
  }
}

size_t TopicSubscriber::QueuedBytes() {
  const std::lock_guard lock(mutex_);
  return queue_.bytes();
}

size_t TopicSubscriber::QueuedDeliveries() {
  const std::lock_guard lock(mutex_);
  return queue_.size();
}

void TopicSubscriber::Overflow() {
  const std::lock_guard lock(mutex_);
  if (queue_.empty()) return;
  queue_.Overflow();
  CountGap(GapReason::kSlowSubscriber);
}

void TopicSubscriber::Cancel() {
  std::unique_lock lock(mutex_);
  is_closed_ = true;
  lock.unlock();
  filled_.notify_all();
  if (options_.on_available) options_.on_available();
}

void TopicSubscriber::SetMembership(const absl::Status& status) {
  std::unique_lock lock(mutex_);
  membership_ = status;
  lock.unlock();
  filled_.notify_all();
  if (options_.on_available) options_.on_available();
}

bool TopicSubscriber::HasItems() {
  const std::lock_guard lock(mutex_);
  return !queue_.empty();
}

absl::StatusOr<TopicItems> TopicSubscriber::Take(std::chrono::milliseconds timeout) {
  SOTTO_ASSIGN_OR_RETURN(std::vector<bus::DeliveryRef> deliveries, TakeDeliveries(timeout));
  return ItemsOf(std::move(deliveries));
}

absl::StatusOr<std::vector<bus::DeliveryRef>> TopicSubscriber::TakeDeliveries(
    std::chrono::milliseconds timeout) {
  std::unique_lock lock(mutex_);
  if (timeout.count() > 0) {
    filled_.wait_for(lock, timeout,
                     [this] { return !queue_.empty() || is_closed_ || !membership_.ok(); });
  }
  if (queue_.empty() && is_closed_) return absl::CancelledError("the node has stopped");
  if (queue_.empty() && !membership_.ok()) {
    return CodedError(absl::StatusCode::kCancelled, ErrorCode(membership_),
                      std::string(membership_.message()));
  }
  return queue_.Take(kTakeBytes);
}

void TopicSubscriber::ScheduleCallbacks() {
  if (is_scheduled_.exchange(true)) return;
  runner_->Post([self = shared_from_this()] { self->RunCallbacks(); });
}

void TopicSubscriber::ReportFailedCallback() {
  runner_->Run(this, [this] {
    if (!is_closed_) callback_({.kind = TopicItem::kGap, .reason = GapReason::kCallbackFailed});
    owes_gap_ = false;
    CountGap(GapReason::kCallbackFailed);
  });
}

void TopicSubscriber::RunCallbacks() {
  is_scheduled_ = false;
  if (taken_.items.empty()) taken_ = Take({}).value_or(TopicItems());
  const size_t end = std::min(taken_.items.size(), next_item_ + kItemsPerTurn);
  const auto has_next = [&] { return next_item_ < end && !is_closed_; };
  // The runner catches an exception. The items behind it are still delivered.
  while (has_next()) {
    bool has_thrown = true;
    const bool has_run = runner_->Run(this, [&] {
      while (has_next()) {
        callback_(taken_.items[next_item_++]);
        runner_->NoteNextCallback();
      }
      has_thrown = false;
    });
    if (!has_run) return;
    owes_gap_ |= has_thrown;
    if (owes_gap_) ReportFailedCallback();
  }
  if (next_item_ == taken_.items.size()) {
    taken_ = {};
    next_item_ = 0;
  }
  if (!is_closed_ && (!taken_.items.empty() || HasItems())) ScheduleCallbacks();
}

void TopicSubscriber::Close() {
  is_closed_ = true;
  if (runner_->AwaitIdle(this)) callback_ = nullptr;
}

}  // namespace sotto
