#include "cmd/agent/events/event_gate_internal.h"

#include <boost/asio/post.hpp>
#include <chrono>
#include <optional>
#include <utility>

#include "gossip/base/clock.h"

namespace sotto {

namespace asio = boost::asio;

EventGate::EventGate(asio::io_context& io, const Node* node, Tell tell)
    : io_(io), timer_(io), node_(node), tell_(std::move(tell)) {}

void EventGate::Offer(const Event& event, const NodeView& view) {
  const std::lock_guard in_order(order_mutex_);
  std::unique_lock lock(mutex_);
  const Instant before = damper_.NextDue();
  const std::optional<Event> admitted = damper_.Admit(event);
  const bool has_new_deadline = damper_.NextDue() != before;
  lock.unlock();
  if (admitted) tell_(*admitted, view);
  if (has_new_deadline) asio::post(io_, [this] { Arm(); });
}

void EventGate::Recover(const NodeView& view) {
  const std::lock_guard in_order(order_mutex_);
  const std::lock_guard lock(mutex_);
  damper_.Recover(view.now, view.members);
  asio::post(io_, [this] { Arm(); });
}

std::vector<std::string> EventGate::Held() {
  const std::lock_guard lock(mutex_);
  return damper_.Held();
}

void EventGate::Arm() {
  const std::lock_guard lock(mutex_);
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

void EventGate::TellDue() {
  {
    const std::lock_guard in_order(order_mutex_);
    std::unique_lock lock(mutex_);
    const auto due = damper_.TakeDue(SteadyNow());
    lock.unlock();
    const std::shared_ptr<const NodeView> view = node_->View();
    for (const Event& event : due) tell_(event, *view);
  }
  Arm();
}

}  // namespace sotto
