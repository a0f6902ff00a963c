// Between the node's events and whoever is told of them in this daemon: log, API and handlers. An
// EventDamper with a clock and a lock.
//
// Threads: Offer and Recover from the node's callbacks; `tell` is called there or on the
// io_context, never twice at once. Ownership: destroy the subscription first, then this, then the
// io_context.
#ifndef SOTTO_CMD_AGENT_EVENTS_EVENT_GATE_INTERNAL_H_
#define SOTTO_CMD_AGENT_EVENTS_EVENT_GATE_INTERNAL_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "cmd/agent/events/event_damper.h"
#include "gossip/node.h"

namespace sotto {

class EventGate {
 public:
  // `view` is at least as new as the event.
  using Tell = std::function<void(const Event& event, const NodeView& view)>;

  // `node` outlives this.
  EventGate(boost::asio::io_context& io, const Node* node, Tell tell);

  void Offer(const Event& event, const NodeView& view);
  // Events were missed; `view` is what there is.
  void Recover(const NodeView& view);
  // Members whose return is not told yet; from any thread. It does not wait for `tell`.
  std::vector<std::string> Held();

 private:
  // On the io_context.
  void Arm();
  void TellDue();

  boost::asio::io_context& io_;
  boost::asio::steady_timer timer_;
  const Node* const node_;
  const Tell tell_;
  std::mutex order_mutex_;  // keeps the calls of `tell` in order; taken before mutex_
  std::mutex mutex_;        // guards the damper; never held during `tell`
  EventDamper damper_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_EVENTS_EVENT_GATE_INTERNAL_H_
