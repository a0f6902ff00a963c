// Runs the node's callbacks, which may block on the disk, on a thread that starts on demand.
//
// If no thread can be created, callbacks wait for the next Post() or Tick().
// Threads: safe. Callbacks run one at a time, in the order they were posted.
// Ownership: the destructor waits for the callbacks, but drops those that never got a thread.
#ifndef SOTTO_GOSSIP_AGENT_CALLBACK_THREAD_H_
#define SOTTO_GOSSIP_AGENT_CALLBACK_THREAD_H_

#include <chrono>
#include <deque>
#include <functional>
#include <optional>

#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"

namespace sotto {

class CallbackThread {
 public:
  explicit CallbackThread(std::chrono::milliseconds idle_max = WorkerPool::kIdleMax);

  // Meets the contract of NodeOptions::post_callback.
  void Post(std::function<void()> work);
  // Call every few seconds.
  void Tick();

 private:
  void Begin() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<std::function<void()>> Next();
  void Run();

  Mutex mutex_;
  std::deque<std::function<void()>> works_ ABSL_GUARDED_BY(mutex_);
  bool is_running_ ABSL_GUARDED_BY(mutex_) = false;
  WorkerPool thread_;  // last, so that it is joined before the fields above are destroyed
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CALLBACK_THREAD_H_
