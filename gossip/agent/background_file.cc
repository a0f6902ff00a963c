#include "gossip/agent/background_file.h"

#include <utility>

namespace sotto {

BackgroundFile::~BackgroundFile() {
  writer_.Join();
  Flush();
}

void BackgroundFile::Write(std::string bytes) {
  {
    const std::lock_guard lock(mutex_);
    pending_ = std::move(bytes);
  }
  Retry();
}

void BackgroundFile::Retry() {
  const std::lock_guard lock(mutex_);
  if (pending_ && !is_writing_) is_writing_ = writer_.Post([this] { Flush(); });
}

void BackgroundFile::Flush() {
  std::unique_lock lock(mutex_);
  while (auto bytes = std::exchange(pending_, std::nullopt)) {
    lock.unlock();
    const bool is_written = directory_.WriteBytes(file_, *bytes).ok();
    lock.lock();
    if (!is_written && !pending_) {
      pending_ = std::move(bytes);
      break;
    }
  }
  is_writing_ = false;
}

}  // namespace sotto
