// A pool that starts threads on demand, so that an idle process has none.
//
// Tasks start in the order they were posted. With one thread, they run sequentially. A thread exits
// after `idle_max` without work.
// Threads: safe. Errors: Post returns false if no thread can be created.
#ifndef SOTTO_GOSSIP_BASE_WORKER_POOL_H_
#define SOTTO_GOSSIP_BASE_WORKER_POOL_H_

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <list>
#include <mutex>
#include <thread>

namespace sotto {

class WorkerPool {
 public:
  static constexpr std::chrono::seconds kIdleMax{10};

  // `name` is given to each thread (thread_name.h) and must outlive the pool.
  WorkerPool(const char* name, size_t threads_max, std::chrono::milliseconds idle_max = kIdleMax);
  ~WorkerPool() { Join(); }
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // Returns false and drops the task after Join(), or if no thread is running and none can start.
  [[nodiscard]] bool Post(const std::function<void()>& work);
  // Waits for all posted tasks. A task must not call it.
  void Join();

 private:
  void Run(std::list<std::thread>::iterator thread);
  void JoinEnded();  // requires the mutex, which finished threads never lock again

  const char* const name_;
  const size_t threads_max_;
  const std::chrono::milliseconds idle_max_;
  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::deque<std::function<void()>> works_;
  std::list<std::thread> threads_;
  std::list<std::thread> ended_;  // threads that have exited or are about to
  size_t idle_ = 0;
  bool is_closed_ = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_WORKER_POOL_H_
