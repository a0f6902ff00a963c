#include "gossip/agent/callback_thread.h"

#include <utility>

namespace sotto {

CallbackThread::CallbackThread(std::chrono::milliseconds idle_max)
    : thread_("sotto-callbacks", 1, idle_max) {}

void CallbackThread::Post(std::function<void()> work) {
  const MutexLock lock(mutex_);
  works_.push_back(std::move(work));
  Begin();
}

void CallbackThread::Tick() {
  const MutexLock lock(mutex_);
  Begin();
}

void CallbackThread::Begin() {
  if (is_running_ || works_.empty()) return;
  is_running_ = thread_.Post([this] { Run(); });
}

std::optional<std::function<void()>> CallbackThread::Next() {
  const MutexLock lock(mutex_);
  is_running_ = !works_.empty();
  if (!is_running_) return std::nullopt;
  std::function<void()> work = std::move(works_.front());
  works_.pop_front();
  return work;
}

void CallbackThread::Run() {
  while (const auto work = Next()) (*work)();  // the captures are destroyed outside the lock
}

}  // namespace sotto
