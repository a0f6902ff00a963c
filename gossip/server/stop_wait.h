// Lets a program wait for SIGTERM, SIGINT or its node's leave, and reloads on SIGHUP.
//
// It uses signal handlers rather than a signal mask, so the program's other threads need no
// preparation. All instances of a process share the handlers, and each sees every signal. In a
// forked child, the signals have their previous actions.
// Ownership: the last instance restores the previous actions. Threads: safe. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_STOP_WAIT_H_
#define SOTTO_GOSSIP_SERVER_STOP_WAIT_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>

namespace sotto {

class StopWait {
 public:
  StopWait() = default;
  ~StopWait();
  StopWait(const StopWait&) = delete;
  StopWait& operator=(const StopWait&) = delete;

  // Records the signals from now on. Further calls do nothing.
  void CatchSignals();
  // Makes the destructor send a recorded stop signal again, so that a failed start cannot lose it.
  void ResendAtEnd() { resends_ = true; }
  void RequestStop();
  bool IsStopRequested() const;
  // Calls CatchSignals, and returns whether a stop was requested. `reload` runs on this thread.
  bool Wait(std::chrono::milliseconds timeout, const std::function<void()>& reload);

 private:
  std::once_flag catch_once_;
  std::atomic<bool> is_catching_{false};
  bool resends_ = false;
  uint32_t earlier_stops_ = 0;  // the process's count when CatchSignals was called
  std::atomic<uint32_t> handled_reloads_{0};
  std::atomic<bool> is_stop_requested_{false};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_STOP_WAIT_H_
