#include "gossip/server/handlers/handler_queue.h"

#include <algorithm>
#include <iterator>

namespace sotto {
namespace {

// A batch is given out at once; more waits for the next run.
constexpr size_t kBatchMax = 256;

}  // namespace

HandlerQueue::~HandlerQueue() {
  for (const HandlerJobRef& job : jobs_) Uncount(*job);
}

bool HandlerQueue::HasRoomFor(const HandlerJob& job, std::optional<int64_t> limit) const {
  if (job.is_notice) return true;
  if (limit) return std::cmp_less(user_events_ + unstored(), *limit);
  return job.user_event != nullptr || unstored() < kUnstoredMax;
}

void HandlerQueue::Push(HandlerJobRef job, bool is_first) {
  if (job->is_notice && std::exchange(has_notice_, true)) return;
  if (QueuedEvent* const event = job->user_event.get()) {
    ++user_events_;
    bytes_ += event->bytes();
    if (event->queues++ == 0) *all_bytes_ += event->bytes();
  }
  jobs_.insert(is_first ? jobs_.begin() : jobs_.end(), std::move(job));
}

void HandlerQueue::Uncount(const HandlerJob& job) {
  if (job.is_notice) has_notice_ = false;
  if (QueuedEvent* const event = job.user_event.get()) {
    --user_events_;
    bytes_ -= event->bytes();
    if (--event->queues == 0) *all_bytes_ -= event->bytes();
  }
}

HandlerJobRef HandlerQueue::Pop(bool skips_stored, bool batch) {
  if (skips_stored && unstored() == 0) return nullptr;  // saves a search of a long queue
  auto next = std::ranges::find_if(
      jobs_, [&](const HandlerJobRef& job) { return !skips_stored || !job->is_stored(); });
  if (next == jobs_.end()) return nullptr;
  HandlerJobRef first = *next;
  Uncount(*first);
  next = jobs_.erase(next);
  if (!batch || !first->may_batch) return first;
  // Only neighbours of one kind: the order of events stays.
  const auto merged = std::make_shared<HandlerJob>(*first);
  while (merged->count < kBatchMax && next != jobs_.end() && (*next)->what == first->what) {
    merged->input += (*next)->input;
    ++merged->count;
    next = jobs_.erase(next);
  }
  return merged;
}

void HandlerQueue::DropNewestUserEvent() {
  const auto newest = std::find_if(jobs_.rbegin(), jobs_.rend(),
                                   [](const auto& job) { return job->user_event != nullptr; });
  if (newest == jobs_.rend()) return;
  Uncount(**newest);
  jobs_.erase(std::prev(newest.base()));
}

size_t HandlerQueue::KeepOnly(const std::function<bool(const HandlerJob&)>& keeps) {
  const size_t before = user_events_;
  std::erase_if(jobs_, [&](const HandlerJobRef& job) {
    if (keeps(*job)) return false;
    Uncount(*job);
    return true;
  });
  return before - user_events_;
}

}  // namespace sotto
