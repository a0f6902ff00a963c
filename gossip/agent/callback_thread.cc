#include "gossip/agent/callback_thread.h"

#include <utility>

namespace sotto {

CallbackThread::CallbackThread(std::chrono::milliseconds idle_max)
    : thread_("sotto-callbacks", 1, idle_max) {}

void CallbackThread::Post(std::function<void()> work) {
  const std::lock_guard lock(mutex_);
  works_.push_back(std::move(work));
  Begin();
}

void CallbackThread::Tick() {
  const std::lock_guard lock(mutex_);
  Begin();
}

void CallbackThread::Begin() {
  if (is_running_ || works_.empty()) return;
  is_running_ = thread_.Post([this] { Run(); });
}

void CallbackThread::Run() {
  std::unique_lock lock(mutex_);
  while (!works_.empty()) {
    std::function<void()> work = std::move(works_.front());
    works_.pop_front();
    lock.unlock();
    work();
    work = nullptr;  // destroys the captures outside the lock
    lock.lock();
  }
  is_running_ = false;
}

}  // namespace sotto
