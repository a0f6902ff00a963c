// Lets a signal terminate the process during startup, which may wait a long time for a database.
//
// The node has not announced itself yet, so it needs no graceful leave. If startup completes within
// a second of the signal, the daemon handles the signal normally.
// Threads: the guard runs one thread for its lifetime.
#ifndef SOTTO_CMD_SOTTOD_START_GUARD_H_
#define SOTTO_CMD_SOTTOD_START_GUARD_H_

#include <boost/asio/io_context.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <initializer_list>
#include <thread>

namespace sotto {

class StartGuard {
 public:
  // `end` runs on the guard's thread one second after the first of `signals`. It must terminate the
  // process.
  StartGuard(std::initializer_list<int> signals, std::function<void()> end);
  // Marks startup as complete.
  ~StartGuard();
  StartGuard(const StartGuard&) = delete;
  StartGuard& operator=(const StartGuard&) = delete;

 private:
  const std::function<void()> end_;
  boost::asio::io_context io_{1};
  boost::asio::signal_set signals_;
  boost::asio::steady_timer patience_;
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_START_GUARD_H_
