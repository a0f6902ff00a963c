#include "gossip/node/view_publisher.h"

#include <algorithm>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <utility>

#include "gossip/base/clock.h"
#include "gossip/node/node_context.h"
#include "gossip/node/view_changes.h"

namespace sotto {
namespace {

// Round trip times change without an event. They are at most this old.
constexpr Duration kViewAgeMax = Duration::Seconds(1);
// The delay between two flushes grows with the cluster. Otherwise building views would take most
// of the CPU time when many members join.
constexpr int64_t kFlushFreeMembers = 32;
constexpr Duration kFlushDelayPerMember = Duration::Micros(400);
constexpr Duration kFlushDelayMax = Duration::Millis(200);

// A starting node has no Alive statement until it announces itself.
void AddOwnAddresses(NodeView* view) {
  const auto self = std::ranges::find_if(view->members, &MemberInfo::is_self);
  if (self == view->members.end() || !self->claims->addresses.empty()) return;
  auto claims = std::make_shared<AliveClaims>(*self->claims);
  claims->addresses = view->advertised;
  self->claims = std::move(claims);
}

}  // namespace

struct ViewPublisher::Timer : boost::asio::steady_timer {
  using boost::asio::steady_timer::basic_waitable_timer;
};

ViewPublisher::ViewPublisher(NodeContext& context, std::function<void(NodeView*)> describe)
    : context_(context),
      describe_(std::move(describe)),
      epoch_(static_cast<uint64_t>(UnixNanos())),
      watchers_(context.runner()),
      flush_timer_(std::make_unique<Timer>(context.executor())) {}

ViewPublisher::~ViewPublisher() = default;

std::shared_ptr<const NodeView> ViewPublisher::View() {
  std::shared_ptr<const NodeView> view = Current();
  if (!is_outdated_ && SteadyNow() - view->now < kViewAgeMax) return view;
  const std::unique_lock lock(context_.lock(), std::try_to_lock);
  if (!lock.owns_lock() || context_.stopped()) return view;
  Flush();  // a view must not show a change before the subscriptions have it
  if (is_outdated_ || SteadyNow() - Current()->now >= kViewAgeMax) Publish();
  return Current();
}

std::shared_ptr<const NodeView> ViewPublisher::Current() const {
  const std::lock_guard lock(view_mutex_);
  return view_;
}

void ViewPublisher::Publish() {
  const Protocol& protocol = context_.protocol();
  auto view = std::make_shared<NodeView>();
  view->sequence = ++view_sequence_;
  view->epoch = epoch_;
  view->last_item = last_item_;
  view->members = protocol.Members(true);
  view->leader = LeaderOf(view->members);
  view->standing = protocol.standing();
  roster_minority_.AddTo(view.get());
  view->rules = protocol.rules();
  view->group = protocol.own_group();
  view->incarnation = protocol.incarnation();
  view->set_hash = protocol.set_hash();
  view->now = SteadyNow();
  shown_agreement_ = protocol.view_agreement();
  view->views_agree = shown_agreement_.agree;
  view->views_known = shown_agreement_.known;
  describe_(view.get());
  AddOwnAddresses(view.get());
  IndexView(Current().get(), *view);
  is_outdated_ = false;
  const std::lock_guard lock(view_mutex_);
  view_ = std::move(view);
}

void ViewPublisher::PublishIfOutdated() {
  if (is_outdated_ && !context_.stopped()) Publish();
}

void ViewPublisher::SetRosterMinority(bool is_minority) {
  if (context_.stopped() || is_minority == roster_minority_.is_set()) return;
  Flush();
  Publish();
  if (auto event = roster_minority_.Set(is_minority, *Current())) Enqueue(*std::move(event));
  Flush();
  Publish();
}

std::shared_ptr<WatchQueue> ViewPublisher::Watch(WatchCallback callback, WatchOptions options) {
  Flush();  // the first snapshot includes the queued items
  PublishIfOutdated();
  return watchers_.Add(std::move(callback), options, Current());
}

void ViewPublisher::Enqueue(WatchBody body) {
  watchers_.Remember(body);
  items_.push_back(WatchItem{epoch_, ++last_item_, std::move(body), nullptr});
  is_outdated_ = true;
}

void ViewPublisher::EnqueueProtocolEvent(const Event& event) {
  is_outdated_ = true;
  if (!roster_minority_.Hides(event)) Enqueue(event);
}

void ViewPublisher::ScheduleFlush() {
  // The agreement changes without an event, and `sotto join` and `sotto wait` wait for it.
  if (!is_outdated_) {
    const ViewAgreement views = context_.protocol().view_agreement();
    if (views.agree != shown_agreement_.agree || views.known != shown_agreement_.known) {
      is_outdated_ = true;
    }
  }
  if (items_.empty() || is_flush_scheduled_ || context_.stopped()) return;
  if (SteadyNow() >= next_flush_) return Flush();
  is_flush_scheduled_ = true;
  flush_timer_->expires_at(
      std::chrono::steady_clock::time_point(std::chrono::nanoseconds(next_flush_.nanos())));
  flush_timer_->async_wait(context_.IfAlive([this](const boost::system::error_code& ec) {
    is_flush_scheduled_ = false;
    if (!ec) Flush();
  }));
}

void ViewPublisher::Flush() {
  if (items_.empty() || context_.stopped()) return;
  const std::vector<WatchItem> items = std::exchange(items_, {});
  if (watchers_.empty()) return;
  Publish();
  const std::shared_ptr<const NodeView> view = Current();
  const auto members = static_cast<int64_t>(view->members.size());
  const int64_t counted = std::max<int64_t>(members - kFlushFreeMembers, 0);
  next_flush_ = view->now + std::min(kFlushDelayPerMember * counted, kFlushDelayMax);
  watchers_.Publish(items, view);
}

void ViewPublisher::Stop() {
  flush_timer_->cancel();
  watchers_.Clear();
}

}  // namespace sotto
