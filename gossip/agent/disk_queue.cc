#include "gossip/agent/disk_queue.h"

#include <utility>

namespace sotto {

void DiskQueue::Post(std::function<void()> work) {
  {
    const MutexLock lock(mutex_);
    queue_.push_back(std::move(work));
  }
  runner_.Wake(this);
}

bool DiskQueue::Step() {
  std::vector<std::function<void()>> batch;
  {
    const MutexLock lock(mutex_);
    batch.swap(queue_);
  }
  for (const auto& work : batch) work();
  return false;
}

}  // namespace sotto
