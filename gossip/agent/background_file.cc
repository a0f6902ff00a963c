#include "gossip/agent/background_file.h"

#include <algorithm>

namespace sotto {

void BackgroundFile::NoteIncluded(uint64_t change) {
  const MutexLock lock(mutex_);
  writing_ = std::max(writing_, change);
}

bool BackgroundFile::NeedsWrite() {
  if (!result_.ok() && last_written_ == last_change_) MarkChanged();
  return last_written_ < last_change_;
}

bool BackgroundFile::FlushSoon() {
  const MutexLock lock(mutex_);
  if (!NeedsWrite() || is_posted_) return true;
  is_posted_ = thread_.Post([this] {
    {
      const MutexLock started(mutex_);
      is_posted_ = false;
    }
    Await(last_change_);
  });
  return is_posted_;
}

bool BackgroundFile::BeginWrite(uint64_t change) {
  const MutexLock lock(mutex_);
  while (last_written_ < change && last_written_ < writing_) write_ended_.wait(mutex_);
  if (last_written_ >= change) return false;
  writing_ = last_change_;
  return true;
}

void BackgroundFile::Await(uint64_t change) {
  if (!BeginWrite(change)) return;
  absl::Status result = write_();
  const MutexLock lock(mutex_);
  result_ = std::move(result);
  last_written_ = writing_;
  write_ended_.notify_all();
}

std::optional<absl::Status> BackgroundFile::ResultOf(uint64_t change,
                                                     std::chrono::milliseconds timeout) {
  const MutexLock lock(mutex_);
  const auto is_written = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return last_written_ >= change;
  };
  if (!write_ended_.wait_for(mutex_, timeout, is_written)) return std::nullopt;
  return result_;
}

void BackgroundFile::Close() {
  thread_.Join();
  if (const MutexLock lock(mutex_); !NeedsWrite()) return;
  Await(last_change_);
}

}  // namespace sotto
