#include "gossip/node/node_watch.h"

#include <algorithm>
#include <utility>
#include <variant>

namespace sotto {
namespace {

// Items of one subscription in a row, before others have their turn.
constexpr int kWatchItemsPerTurn = 64;

}  // namespace

Event EventAboutSelf(EventKind kind, const NodeView& view, std::string detail) {
  const auto self = std::ranges::find_if(view.members, &MemberInfo::is_self);
  std::string name = self == view.members.end() ? "" : self->name;
  return {kind, view.now, std::move(name), view.incarnation, {}, std::move(detail)};
}

WatchQueue::WatchQueue(std::shared_ptr<CallbackRunner> runner, WatchCallback callback,
                       WatchOptions options, std::shared_ptr<const NodeView> view,
                       std::deque<WatchBody> earlier)
    : runner_(std::move(runner)),
      queue_max_(std::max<size_t>(options.queue_max, 1)),
      answers_queries_(options.answers_queries),
      callback_(std::move(callback)),
      earlier_(std::move(earlier)),
      first_(view),
      latest_(std::move(view)),
      delivered_(latest_->last_item - earlier_.size()) {}

void WatchQueue::Push(std::span<const WatchItem> items,
                      const std::shared_ptr<const NodeView>& view) {
  {
    const std::lock_guard lock(mutex_);
    if (closed_) return;
    latest_ = view;
    // Whoever must start over from a snapshot needs nothing of what came before it.
    if (!resync_ && items_.size() + items.size() > queue_max_) {
      resync_ = true;
      earlier_.clear();
      items_.clear();
      first_.reset();
    }
    if (!resync_) items_.insert(items_.end(), items.begin(), items.end());
    if (std::exchange(scheduled_, true)) return;
  }
  runner_->Post([self = shared_from_this()] { self->Drain(); });
}

bool WatchQueue::Next(WatchItem* item) {
  const std::lock_guard lock(mutex_);
  if (!closed_ && (first_ || resync_)) {
    const std::shared_ptr<const NodeView> view = resync_ ? latest_ : first_;
    const uint64_t sequence = view->last_item - earlier_.size();
    *item = WatchItem{view->epoch, sequence, WatchSnapshot{view, sequence - delivered_}, view};
    first_.reset();
    resync_ = false;
  } else if (!closed_ && !earlier_.empty()) {
    *item = WatchItem{latest_->epoch, delivered_ + 1, std::move(earlier_.front()), latest_};
    earlier_.pop_front();
  } else if (!closed_ && !items_.empty()) {
    *item = std::move(items_.front());
    items_.pop_front();
    item->view = latest_;
  } else {
    latest_.reset();  // a table is large, and the next item brings a newer one
    scheduled_ = false;
    return false;
  }
  delivered_ = item->sequence;
  return true;
}

void WatchQueue::Drain() {
  bool more = true;
  for (int i = 0; i < kWatchItemsPerTurn; ++i) {
    // Looks for the item while it already counts as running: Close() either waits for it or is
    // seen.
    const bool ran = runner_->Run(this, [&] {
      WatchItem item;
      more = Next(&item);
      if (more) callback_(item);
    });
    if (!ran || !more) return;
  }
  runner_->Post([self = shared_from_this()] { self->Drain(); });
}

void WatchQueue::Close() {
  {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    earlier_.clear();
    items_.clear();
    first_.reset();
    latest_.reset();
  }
  if (runner_->AwaitIdle(this)) callback_ = nullptr;
}

bool WatchQueue::closed() const {
  const std::lock_guard lock(mutex_);
  return closed_;
}

std::shared_ptr<WatchQueue> WatchHub::Add(WatchCallback callback, WatchOptions options,
                                          std::shared_ptr<const NodeView> view) {
  auto queue = std::make_shared<WatchQueue>(
      runner_, std::move(callback), options, view,
      options.takes_earlier_events ? TakeEarlier(*view) : std::deque<WatchBody>());
  queues_.push_back(queue);
  queue->Push({}, view);  // the snapshot
  return queue;
}

void WatchHub::Remember(const WatchBody& body) {
  if (!earlier_) return;
  const auto* event = std::get_if<Event>(&body);
  if (event != nullptr && event->kind == EventKind::kEventsMissed) earlier_->is_incomplete = true;
  if (!std::holds_alternative<UserEvent>(body)) return;
  earlier_->events.push_back(body);
  if (earlier_->events.size() <= kEarlierEventsMax) return;
  earlier_->events.pop_front();
  earlier_->is_incomplete = true;
}

std::deque<WatchBody> WatchHub::TakeEarlier(const NodeView& view) {
  EarlierEvents earlier = std::exchange(earlier_, std::nullopt).value_or(EarlierEvents());
  if (earlier.is_incomplete) {
    earlier.events.emplace_front(EventAboutSelf(EventKind::kEventsMissed, view,
                                                "user events were lost before the first Watch"));
  }
  return std::move(earlier.events);
}

void WatchHub::Clear() {
  earlier_.reset();
  queues_.clear();
}

bool WatchHub::empty() {
  std::erase_if(queues_, [](const auto& weak) {
    const auto queue = weak.lock();
    return !queue || queue->closed();
  });
  return queues_.empty();
}

size_t WatchHub::CountQueryHandlers() const {
  return static_cast<size_t>(std::ranges::count_if(queues_, [](const auto& weak) {
    const auto queue = weak.lock();
    return queue && !queue->closed() && queue->answers_queries();
  }));
}

void WatchHub::Publish(std::span<const WatchItem> items,
                       const std::shared_ptr<const NodeView>& view) {
  for (const auto& weak : queues_) {
    if (const auto queue = weak.lock()) queue->Push(items, view);
  }
}

}  // namespace sotto
