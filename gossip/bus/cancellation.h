// Ties one callback of the application to a std::stop_token. A request on the token waits for the
// callback if that is running on another thread, and otherwise keeps it from running.
//
// Threads: any. The destructor waits for a request that is in progress, and may run under the node
// lock. A request must therefore never take that lock. Ownership: a member of the callback's owner.
// Errors: none.
#ifndef SOTTO_GOSSIP_BUS_CANCELLATION_H_
#define SOTTO_GOSSIP_BUS_CANCELLATION_H_

#include <functional>
#include <memory>
#include <stop_token>
#include <utility>

#include "gossip/base/fork_watch.h"
#include "gossip/node/node_callbacks.h"

namespace sotto {

class Cancellation {
 public:
  // A request calls `on_request`, perhaps within this constructor.
  Cancellation(std::shared_ptr<CallbackRunner> runner, std::stop_token stop,
               std::function<void()> on_request)
      : runner_(std::move(runner)),
        stop_(std::move(stop)),
        on_request_(std::move(on_request)),
        registration_(stop_, OnRequest{this}) {}

  const std::shared_ptr<CallbackRunner>& runner() const { return runner_; }
  bool is_requested() const { return stop_.stop_requested(); }
  // Only from a work that was posted to runner().
  void RunUnlessRequested(const std::function<void()>& callback) {
    runner_->Run(this, [this, &callback] {
      if (!is_requested()) callback();
    });
  }

 private:
  struct OnRequest {
    void operator()() const {
      if (self->fork_.InChild()) return;
      self->on_request_();
      self->runner_->AwaitIdle(self);
    }
    Cancellation* self;
  };

  const ForkGuard fork_;
  const std::shared_ptr<CallbackRunner> runner_;
  const std::stop_token stop_;
  const std::function<void()> on_request_;
  std::stop_callback<OnRequest> registration_;  // last, because it can run at once
};

// Starts a timer that calls its argument on any thread. It returns what frees the timer, or null.
using TimerStarter = std::function<std::function<void()>(std::function<void()> on_time)>;
// Cluster::After, for a real or a simulated clock.
void StartCancellableTimer(std::shared_ptr<CallbackRunner> runner, std::function<void()> callback,
                           std::stop_token stop, const TimerStarter& start);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_CANCELLATION_H_
