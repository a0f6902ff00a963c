// The event loop of one node. It runs the protocol's timer and the periodic housekeeping, and hands
// each of the protocol's actions to the part that performs it (node_parts.h).
//
// Ownership: Node owns it, and it shares the parts with the running coroutines. Call Stop() before
// it is destroyed.
// Threads: Create on any thread; then the strand, or a thread that holds the node lock.
// Errors: see Node::Start.
#ifndef SOTTO_GOSSIP_NODE_NODE_CORE_H_
#define SOTTO_GOSSIP_NODE_NODE_CORE_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <memory>

#include "absl/status/statusor.h"
#include "gossip/node/clock_watch.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/node_parts.h"
#include "sotto/node.h"
#include "sotto/time.h"

namespace sotto {

class NodeCore : public std::enable_shared_from_this<NodeCore> {
 public:
  // Checks the options and binds the sockets. Nothing is sent before Begin().
  static absl::StatusOr<std::shared_ptr<NodeCore>> Create(InternalNodeOptions options,
                                                          boost::asio::io_context& io,
                                                          std::shared_ptr<CallbackRunner> runner);

  void Begin();
  void Stop();
  NodeParts& parts() { return *parts_; }

 private:
  explicit NodeCore(std::shared_ptr<NodeParts> parts);

  void RunActions();
  void ArmTimer();
  // `wake` is the time that the timer was set to.
  void OnTimer(Instant wake);
  void Housekeep();
  void CheckClocks();
  void CheckSuspended(const ClockReading& reading);

  const std::shared_ptr<NodeParts> parts_;
  NodeContext& context_;
  boost::asio::steady_timer timer_;
  Instant wakes_at_ = Instant::Never();  // of timer_
  boost::asio::steady_timer housekeeping_timer_;
  Instant last_housekeeping_;
  int housekeeping_rounds_ = 0;
  ClockWatch clocks_{ClockReading::Now()};
  bool is_running_actions_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_NODE_CORE_H_
