// An io_context with one thread that runs it until Stop().
//
// Threads: call Stop() and the destructor from one thread. If that is the loop's own thread, it
// exits after the current handler. Ownership: the thread keeps the loop alive.
#ifndef SOTTO_GOSSIP_NODE_LOOP_THREAD_H_
#define SOTTO_GOSSIP_NODE_LOOP_THREAD_H_

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <memory>
#include <thread>

#include "gossip/base/thread_name.h"

namespace sotto {

class LoopThread {
 public:
  explicit LoopThread(const char* name) : loop_(std::make_shared<Loop>()) {
    thread_ = std::thread([loop = loop_, name] {
      NameThread(name);
      loop->io.run();
    });
  }
  ~LoopThread() { Stop(); }
  LoopThread(const LoopThread&) = delete;
  LoopThread& operator=(const LoopThread&) = delete;

  boost::asio::io_context& io() { return loop_->io; }

  void Stop() {
    if (!thread_.joinable()) return;
    loop_->io.stop();
    if (thread_.get_id() == std::this_thread::get_id()) {
      thread_.detach();
    } else {
      thread_.join();
    }
  }

 private:
  struct Loop {
    boost::asio::io_context io{1};
    boost::asio::executor_work_guard<boost::asio::io_context::executor_type> guard =
        boost::asio::make_work_guard(io);
  };
  std::shared_ptr<Loop> loop_;
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_LOOP_THREAD_H_
