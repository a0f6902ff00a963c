#include "gossip/base/worker_pool.h"

#include <system_error>
#include <utility>

#include "gossip/base/thread_name.h"

// conda-forge's libstdc++ lacks this definition, because it is configured for an old glibc. Timed
// waits on a condition variable then use the wall clock, and last longer if that clock is set back.
#if defined(__GLIBCXX__) && !defined(_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT)
#error "compile sotto with -D_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT"
#endif

namespace sotto {

WorkerPool::WorkerPool(const char* name, size_t threads_max, std::chrono::milliseconds idle_max)
    : name_(name), threads_max_(threads_max), idle_max_(idle_max) {}

bool WorkerPool::Post(const std::function<void()>& work) {
  const std::lock_guard lock(mutex_);
  if (is_closed_) return false;
  JoinEnded();
  works_.push_back(work);
  if (works_.size() <= idle_ || threads_.size() >= threads_max_) {
    changed_.notify_one();
    return true;
  }
  const auto thread = threads_.emplace(threads_.end());
  try {
    *thread = std::thread([this, thread] { Run(thread); });
  } catch (const std::system_error&) {
    threads_.erase(thread);
    if (threads_.empty()) works_.pop_back();
    return !threads_.empty();
  }
  return true;
}

void WorkerPool::Run(std::list<std::thread>::iterator thread) {
  NameThread(name_);
  std::unique_lock lock(mutex_);
  while (true) {
    ++idle_;
    changed_.wait_for(lock, idle_max_, [this] { return !works_.empty() || is_closed_; });
    --idle_;
    if (works_.empty()) break;
    std::function<void()> work = std::move(works_.front());
    works_.pop_front();
    lock.unlock();
    work();
    work = nullptr;  // destroys the captures outside the lock
    lock.lock();
  }
  ended_.splice(ended_.end(), threads_, thread);
}

void WorkerPool::JoinEnded() {
  for (std::thread& thread : ended_) {
    if (thread.joinable()) thread.join();
  }
  ended_.clear();
}

void WorkerPool::Join() {
  std::unique_lock lock(mutex_);
  is_closed_ = true;
  changed_.notify_all();
  while (!threads_.empty()) {
    std::thread& first = threads_.front();  // stays valid when spliced into ended_
    lock.unlock();
    first.join();
    lock.lock();
  }
  JoinEnded();
}

}  // namespace sotto
