// The thread of the node's callbacks, which may wait for a disk: it is there while there are some.
//
// Where the system grants no thread, they wait for the next one that is posted, or for Tick().
// Threads: safe. Works run one at a time, in the order in which they were posted. Ownership: the
// destructor waits for all but those that never found a thread, which it drops.
#ifndef SOTTO_STORE_AGENT_CALLBACK_THREAD_H_
#define SOTTO_STORE_AGENT_CALLBACK_THREAD_H_

#include <chrono>
#include <deque>
#include <functional>
#include <mutex>

#include "gossip/base/worker_pool.h"

namespace sotto {

class CallbackThread {
 public:
  explicit CallbackThread(std::chrono::milliseconds idle_max = WorkerPool::kIdleMax);

  // As NodeOptions::post_callback has to.
  void Post(std::function<void()> work);
  // Call every few seconds.
  void Tick();

 private:
  void Begin();  // with the mutex held
  void Run();

  std::mutex mutex_;  // guards what follows
  std::deque<std::function<void()>> works_;
  bool is_running_ = false;
  WorkerPool thread_;  // last: it uses what stands above, and is ended first
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_CALLBACK_THREAD_H_
