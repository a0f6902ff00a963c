// The thread of one health check. Each check has its own, so one that hangs delays no other.
//
// Ownership: the destructor stops the thread and waits for it. Threads: one owner at a time.
// Errors: see started().
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_CHECK_THREAD_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_CHECK_THREAD_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <thread>

#include "gossip/server/handlers/handler_process.h"

namespace sotto {

class CheckThread {
 public:
  // Runs the check once, and returns the time of the next run.
  using Step = std::function<std::chrono::steady_clock::time_point(const CheckThread&)>;

  // Stops `previous`, which may be null. The first run begins as soon as that thread has ended, so
  // that the checks of one instance do not overlap.
  CheckThread(Step step, std::unique_ptr<CheckThread> previous);
  ~CheckThread();
  CheckThread(const CheckThread&) = delete;
  CheckThread& operator=(const CheckThread&) = delete;

  // False if the system has refused the thread or its descriptor.
  bool started() const { return thread_.joinable(); }
  // Does not wait. Any thread may read the flag and the signal.
  void Stop();
  bool is_stopped() const { return is_stopped_; }
  const StopSignal& stop_signal() const { return stop_; }
  // Whether the destructor would return at once.
  bool has_ended() const { return has_ended_ && (previous_ == nullptr || previous_->has_ended()); }

 private:
  std::unique_ptr<CheckThread> previous_;  // until the thread has joined it
  StopSignal stop_;
  std::atomic<bool> is_stopped_{false};
  std::atomic<bool> has_ended_{false};
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_CHECK_THREAD_H_
