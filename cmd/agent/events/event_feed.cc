#include "cmd/agent/events/event_feed.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "cmd/agent/events/event_gate_internal.h"
#include "gossip/base/clock.h"

namespace sotto {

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
  subscription_ = node_->Watch(std::bind_front(&EventFeed::OnItem, this),
                               WatchOptions{.answers_queries = consumers_.on_query != nullptr});
}

void EventFeed::OnItem(const WatchItem& item) {
  consumers_.on_view(item.view);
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
    const std::lock_guard lock(consumer_mutex_);
    if (consumers_.on_user_event) consumers_.on_user_event(*user_event);
  } else if (const auto* query = std::get_if<ReceivedQuery>(&item.body)) {
    const std::lock_guard lock(consumer_mutex_);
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
  const std::lock_guard lock(consumer_mutex_);
  consumers_.on_event(event, view);
}

}  // namespace sotto
