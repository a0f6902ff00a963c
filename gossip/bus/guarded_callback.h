// A callback of the application that its subscription can end at any time.
//
// Ownership: shared by the subscription and the caller. Threads: any, without the node lock.
// Errors: an exception passes through Run.
#ifndef SOTTO_GOSSIP_BUS_GUARDED_CALLBACK_H_
#define SOTTO_GOSSIP_BUS_GUARDED_CALLBACK_H_

#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "sotto/cluster.h"

namespace sotto {

template <typename... Args>
class GuardedCallback {
 public:
  using Function = std::function<void(Args...)>;

  explicit GuardedCallback(Function callback)
      : callback_(std::make_shared<Function>(std::move(callback))) {}

  // False after Close().
  bool Run(Args... args) {
    const std::lock_guard lock(mutex_);
    const auto callback = callback_;  // the callback may destroy its subscription
    if (callback) (*callback)(std::forward<Args>(args)...);
    return callback != nullptr;
  }

  // Waits for a callback that runs on another thread.
  void Close() {
    const std::lock_guard lock(mutex_);
    callback_.reset();
  }

 private:
  std::recursive_mutex mutex_;  // held during the callback
  std::shared_ptr<Function> callback_;
};

// Its destructor calls `close`, except in a forked child.
std::unique_ptr<Cluster::Subscription> MakeSubscription(std::function<void()> close);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BUS_GUARDED_CALLBACK_H_
