#include "gossip/server/services/check_thread.h"

#include <utility>

#include "gossip/agent/catalog/socket_check.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/thread_name.h"

namespace sotto {

CheckThread::CheckThread(Step step, std::unique_ptr<CheckThread> previous)
    : previous_(std::move(previous)) {
  if (previous_ != nullptr) previous_->Stop();
  if (!stop_.ok()) {
    has_ended_ = true;
    return;
  }
  const absl::Status started = StartThread(&thread_, [this, run = std::move(step)] {
    NameThread("sotto-check");
    previous_.reset();
    while (!is_stopped_) AwaitDescriptor(-1, 0, run(*this), stop_.fd());
    has_ended_ = true;
  });
  if (!started.ok()) has_ended_ = true;
}

CheckThread::~CheckThread() {
  Stop();
  if (thread_.joinable()) thread_.join();
}

void CheckThread::Stop() {
  is_stopped_ = true;
  stop_.Stop();
}

}  // namespace sotto
