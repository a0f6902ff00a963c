#include "gossip/bus/cancellation.h"

#include <optional>

#include "gossip/base/mutex.h"

namespace sotto {
namespace {

// The running timer owns it. Its callback is run and destroyed on the callbacks' thread.
struct CancellableTimer {
  void Run() {
    if (callback) cancellation.value().RunUnlessRequested(std::exchange(callback, nullptr));
  }
  void Free() {
    callback = nullptr;
    const MutexLock lock(mutex);
    if (free) free();
  }

  std::function<void()> callback;
  Mutex mutex;
  std::function<void()> free ABSL_GUARDED_BY(mutex);
  std::optional<Cancellation> cancellation;
};

}  // namespace

void StartCancellableTimer(std::shared_ptr<CallbackRunner> runner, std::function<void()> callback,
                           std::stop_token stop, const TimerStarter& start) {
  if (!callback || stop.stop_requested()) return;
  const auto timer = std::make_shared<CancellableTimer>();
  timer->callback = std::move(callback);
  timer->cancellation.emplace(runner, std::move(stop), [runner, weak = std::weak_ptr(timer)] {
    runner->Post([weak] {
      if (const auto cancelled = weak.lock()) cancelled->Free();
    });
  });
  std::function<void()> free =
      start([runner = std::move(runner), timer] { runner->Post([timer] { timer->Run(); }); });
  const MutexLock lock(timer->mutex);
  timer->free = std::move(free);
}

}  // namespace sotto
