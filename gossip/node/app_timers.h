// The timers of Cluster::After on a real node.
//
// Ownership: refers to the context. Threads: the node's strand. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_APP_TIMERS_H_
#define SOTTO_GOSSIP_NODE_APP_TIMERS_H_

#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

namespace sotto {

class NodeContext;

class AppTimers {
 public:
  AppTimers(NodeContext& context, std::shared_ptr<std::recursive_mutex> lock)
      : context_(context), lock_(std::move(lock)) {}

  // Calls `on_time` on the strand after `delay`. The result frees the timer early.
  // Any thread may call it, also after the node is destroyed.
  std::function<void()> Start(std::chrono::milliseconds delay, std::function<void()> on_time);
  void Stop() { timers_->clear(); }

 private:
  using Timers = std::map<uint64_t, boost::asio::steady_timer>;

  NodeContext& context_;
  const std::shared_ptr<std::recursive_mutex> lock_;
  // It is empty after Stop(), so it can outlive the io_context.
  const std::shared_ptr<Timers> timers_ = std::make_shared<Timers>();
  uint64_t next_id_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_APP_TIMERS_H_
