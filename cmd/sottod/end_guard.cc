#include "cmd/sottod/end_guard.h"

#include <unistd.h>

#include <cstdlib>
#include <utility>

#include "gossip/base/start_thread.h"

namespace sotto {

EndGuard::EndGuard(std::function<void()> last_words) : last_words_(std::move(last_words)) {}

EndGuard::~EndGuard() {
  {
    std::lock_guard lock(mutex_);
    disarmed_ = true;
    changed_.notify_all();
  }
  alarm(0);
  if (thread_.joinable()) thread_.join();
}

void EndGuard::Arm(std::chrono::milliseconds limit, int exit_code) {
  std::lock_guard lock(mutex_);
  deadline_ = std::chrono::steady_clock::now() + limit;
  exit_code_ = exit_code;
  changed_.notify_all();
  if (thread_.joinable()) return;
  if (!StartThread(&thread_, [this] { Run(); }).ok()) {
    // No thread is to be had: the kernel ends the process, without last words.
    alarm(static_cast<unsigned>(std::chrono::ceil<std::chrono::seconds>(limit).count()));
  }
}

void EndGuard::Run() {
  std::unique_lock lock(mutex_);
  while (!disarmed_ && std::chrono::steady_clock::now() < deadline_) {
    changed_.wait_until(lock, deadline_);
  }
  if (disarmed_) return;
  last_words_();
  std::_Exit(exit_code_);
}

}  // namespace sotto
