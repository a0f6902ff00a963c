// Decides when a state file is written, so that a slow disk delays only those who wait for it.
//
// The owner changes its data, and marks the change. Each write stores the owner's current content.
// Changes are numbered, so callers that wait at the same time share one write.
// Ownership: it must be the owner's last member, because the destructor waits for a write that has
// been requested. Call Close first to also store the other changes.
// Threads: safe. It has a thread only during a write in the background.
// Errors: the write function reports its own. FlushSoon and Close repeat a failed write.
#ifndef SOTTO_GOSSIP_AGENT_BACKGROUND_FILE_H_
#define SOTTO_GOSSIP_AGENT_BACKGROUND_FILE_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "absl/status/status.h"
#include "gossip/base/mutex.h"
#include "gossip/base/worker_pool.h"

namespace sotto {

class BackgroundFile {
 public:
  // `write` runs one call at a time, in the background or inside Await and Close.
  explicit BackgroundFile(std::function<absl::Status()> write) : write_(std::move(write)) {}

  // Returns the number of the change.
  uint64_t MarkChanged() { return ++last_change_; }
  uint64_t last_change() const { return last_change_; }
  // Tells from inside `write` that its content includes this change, although it came after the
  // call began. That saves the next write.
  void NoteIncluded(uint64_t change);

  // Writes on another thread, if that is needed. Returns false if no thread can start.
  bool FlushSoon();
  // The changes up to this one are durable on return, unless the write fails.
  void Await(uint64_t change);
  // Waits for a write that FlushSoon has started. Returns its result, or nothing at the timeout.
  std::optional<absl::Status> ResultOf(uint64_t change, std::chrono::milliseconds timeout);
  // Waits until all changes are written or have failed. FlushSoon then starts no write.
  void Close();

 private:
  // Counts a failed write as a change.
  bool NeedsWrite() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Waits for the write in progress. Returns whether the caller must write.
  bool BeginWrite(uint64_t change);

  const std::function<absl::Status()> write_;
  std::atomic<uint64_t> last_change_{0};
  Mutex mutex_;  // not held during a write
  std::condition_variable_any write_ended_;
  uint64_t writing_ ABSL_GUARDED_BY(mutex_) = 0;       // the last change in the latest write
  uint64_t last_written_ ABSL_GUARDED_BY(mutex_) = 0;  // or tried; lower only during a write
  absl::Status result_ ABSL_GUARDED_BY(mutex_);        // of the last write
  bool is_posted_ ABSL_GUARDED_BY(mutex_) = false;
  WorkerPool thread_{"sotto-file", 1, std::chrono::milliseconds(1)};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_BACKGROUND_FILE_H_
