// Paces a loop that polls for a condition until a deadline:
//
//   const Poller poller(limit, pause);
//   while (!IsDone()) {
//     if (!poller.Wait()) return TimedOut();
//   }
//
// It sleeps, so the node and the modules below it must not use it. Threads: immutable.
#ifndef SOTTO_GOSSIP_BASE_POLLER_H_
#define SOTTO_GOSSIP_BASE_POLLER_H_

#include <chrono>
#include <thread>

namespace sotto {

class Poller {
 public:
  // The limit starts now. It is a floating-point number, so that no timeout overflows.
  Poller(std::chrono::duration<double> limit, std::chrono::milliseconds pause)
      : limit_(limit), pause_(pause) {}

  bool IsOver() const { return std::chrono::steady_clock::now() - start_ >= limit_; }
  // Sleeps for one pause. Returns false at once if the time is over.
  bool Wait() const {
    if (IsOver()) return false;
    std::this_thread::sleep_for(pause_);
    return true;
  }

 private:
  const std::chrono::duration<double> limit_;
  const std::chrono::milliseconds pause_;
  const std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_POLLER_H_
