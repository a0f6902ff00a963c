#include "gossip/agent/events/event_feed.h"

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <optional>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "gossip/agent/events/event_damper.h"
#include "gossip/base/clock.h"
#include "gossip/base/mutex.h"
#include "gossip/protocol/events/send_budget.h"

namespace sotto {
namespace {

// Such an item changes no member, so it must not wake the parts that follow the view.
bool IsFromApplication(const WatchItem& item) {
  const auto* event = std::get_if<UserEvent>(&item.body);
  if (event != nullptr) return event->name != kAdmittedEvent && event->name != kEvictedEvent;
  return std::holds_alternative<ReceivedQuery>(item.body);
}

}  // namespace

// An EventDamper with a timer. It calls `tell` from Offer or on the io_context, one call at a time.
class EventGate {
 public:
  // `view` is at least as new as the event.
  using Tell = std::function<void(const Event& event, const NodeView& view)>;

  EventGate(boost::asio::io_context& io, const Node* node, Tell tell)
      : io_(io), timer_(io), node_(node), tell_(std::move(tell)) {}

  void Offer(const Event& event, const NodeView& view) {
    const MutexLock in_order(order_mutex_);
    std::optional<Event> admitted;
    bool has_new_deadline = false;
    {
      const MutexLock lock(mutex_);
      const Instant before = damper_.NextDue();
      admitted = damper_.Admit(event);
      has_new_deadline = damper_.NextDue() != before;
    }
    if (admitted) tell_(*admitted, view);
    if (has_new_deadline) boost::asio::post(io_, [this] { Arm(); });
  }

  // Call it after events were missed.
  void Recover(const NodeView& view) {
    const MutexLock in_order(order_mutex_);
    const MutexLock lock(mutex_);
    damper_.Recover(view.now, view.members);
    boost::asio::post(io_, [this] { Arm(); });
  }

  std::vector<std::string> Held() {
    const MutexLock lock(mutex_);
    return damper_.Held();
  }

 private:
  // These run on the io_context.
  void Arm() {
    const MutexLock lock(mutex_);
    const Instant due = damper_.NextDue();
    if (due == Instant::Never()) {
      timer_.cancel();
      return;
    }
    timer_.expires_at(std::chrono::steady_clock::time_point(std::chrono::nanoseconds(due.nanos())));
    timer_.async_wait([this](const boost::system::error_code& cancelled) {
      if (!cancelled) TellDue();
    });
  }

  std::vector<Event> TakeDue() {
    const MutexLock lock(mutex_);
    return damper_.TakeDue(SteadyNow());
  }

  void TellDue() {
    {
      const MutexLock in_order(order_mutex_);
      const std::vector<Event> due = TakeDue();
      const std::shared_ptr<const NodeView> view = node_->View();
      for (const Event& event : due) tell_(event, *view);
    }
    Arm();
  }

  boost::asio::io_context& io_;
  boost::asio::steady_timer timer_;
  const Node* const node_;
  const Tell tell_;
  Mutex order_mutex_;  // keeps the calls of `tell` in order; taken before mutex_
  Mutex mutex_;        // never held during `tell`
  EventDamper damper_ ABSL_GUARDED_BY(mutex_);
};

bool IsUrgent(const Event& event) {
  return event.kind == EventKind::kIsolated || event.kind == EventKind::kMinority ||
         event.kind == EventKind::kReconnected || event.kind == EventKind::kSendsRefused;
}

EventFeed::EventFeed(boost::asio::io_context& io, Node* node, Consumers consumers)
    : node_(node),
      consumers_(std::move(consumers)),
      gate_(std::make_unique<EventGate>(io, node, std::bind_front(&EventFeed::OnEvent, this))) {}

EventFeed::~EventFeed() = default;

std::vector<std::string> EventFeed::Flapping() { return gate_->Held(); }

void EventFeed::Subscribe() {
  subscription_ =
      node_->Watch(std::bind_front(&EventFeed::OnItem, this),
                   WatchOptions{.answers_queries = consumers_.on_query != nullptr,
                                .takes_earlier_events = !consumers_.keeps_events_for_watch});
}

void EventFeed::OnItem(const WatchItem& item) {
  if (!IsFromApplication(item)) consumers_.on_view(item.view);
  if (const auto* snapshot = std::get_if<WatchSnapshot>(&item.body)) {
    if (snapshot->missed == 0) return;  // the first one: nothing has happened yet
    gate_->Recover(*snapshot->view);
    consumers_.log({LogLevel::kWarn, "events_missed", {{"count", absl::StrCat(snapshot->missed)}}});
    for (const MemberInfo& member : snapshot->view->members) {
      if (!member.is_self) continue;
      OnEvent({EventKind::kEventsMissed,
               snapshot->view->now,
               member.name,
               member.incarnation,
               {},
               "events were dropped because they were processed too slowly"},
              *snapshot->view);
    }
  } else if (const auto* event = std::get_if<Event>(&item.body)) {
    gate_->Offer(*event, *item.view);
  } else if (const auto* user_event = std::get_if<UserEvent>(&item.body)) {
    const MutexLock lock(consumer_mutex_);
    if (consumers_.on_user_event) consumers_.on_user_event(*user_event);
  } else if (const auto* query = std::get_if<ReceivedQuery>(&item.body)) {
    const MutexLock lock(consumer_mutex_);
    if (consumers_.on_query) consumers_.on_query(*query);
  }
}

void EventFeed::ReportMissing(const MemberInfo& member) {
  NodeView view = *node_->View();
  const auto place = std::ranges::lower_bound(view.members, member.name, {}, &MemberInfo::name);
  if (place != view.members.end() && place->name == member.name) return;
  view.members.insert(place, member);  // handlers look up its address
  OnEvent({EventKind::kDied,
           SteadyNow(),
           member.name,
           Incarnation(),
           {},
           "missing since this node restarted"},
          view);
}

void EventFeed::OnEvent(const Event& event, const NodeView& view) {
  if (event.kind == EventKind::kKeyTrouble) key_failure_ns_ = SteadyNanos();
  const MutexLock lock(consumer_mutex_);
  consumers_.on_event(event, view);
}

}  // namespace sotto
