// An event loop on its own thread that runs nothing until Release is called.
//
// Threads: Release and Stop from the owner. Ownership: the destructor stops the loop.
#ifndef SOTTO_GOSSIP_AGENT_PAUSED_LOOP_INTERNAL_H_
#define SOTTO_GOSSIP_AGENT_PAUSED_LOOP_INTERNAL_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <future>
#include <optional>

#include "gossip/node/loop_thread.h"

namespace sotto {

class PausedLoop {
 public:
  // `name` is the thread's, and must be a literal.
  explicit PausedLoop(const char* name) : loop_(name) {
    boost::asio::post(loop_.io(), [released = pause_->get_future().share()] { released.wait(); });
  }

  boost::asio::io_context& io() { return loop_.io(); }
  void Release() { pause_.reset(); }
  // Waits for the handler that is running. No other one runs afterwards.
  void Stop() {
    loop_.io().stop();
    Release();
    loop_.Stop();
  }

 private:
  LoopThread loop_;
  std::optional<std::promise<void>> pause_{std::in_place};  // destroying it wakes the thread
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_PAUSED_LOOP_INTERNAL_H_
