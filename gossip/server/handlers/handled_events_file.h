// Reads and writes the handlers' state files. Each write stores the owner's current content.
//
// Changes are numbered, so threads that wait at the same time share one write.
// Threads: safe after Open. Only Open, Await, Flush and Close wait for the disk.
// Errors: they are logged. A damaged file counts as empty, and each flush retries a failed write.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "gossip/base/worker_pool.h"
#include "gossip/server/handlers/handled_events.h"
#include "gossip/server/handlers/queued_events_file.h"
#include "sotto/log.h"
#include "store/files/state_directory.h"

namespace sotto {

class HandledEventsFile {
 public:
  struct Content {
    uint64_t last_change = 0;  // it includes the changes up to this one
    HandledEvents events{};
    StoredHandlers handlers{};
  };
  enum class Found : uint8_t { kIntact, kNothing, kLost };

  // `content` is called on the writing thread, one call at a time.
  HandledEventsFile(std::function<Content()> content, LogSink log);

  // Reads the files. Before this call, nothing is stored.
  Found Open(const std::string& state_dir, Content* content);

  // Returns the number of the change.
  uint64_t MarkChanged() { return ++last_change_; }
  uint64_t last_change() const { return last_change_; }
  // The changes up to this one are durable on return, unless the write fails.
  void Await(uint64_t change);
  void Flush() { Await(last_change_); }
  // Flushes on another thread.
  void FlushSoon();
  // Flushes, and ignores later calls of FlushSoon.
  void Close();

 private:
  void Write(const Content& content);
  void Warn(const std::string& event, const absl::Status& status, const std::string& advice) const;

  const std::function<Content()> content_;
  const LogSink log_;
  std::optional<StateDirectory> directory_;
  std::optional<QueuedEventsFile> payloads_;  // only the writing thread uses it
  bool has_failed_ = false;                   // the same
  std::atomic<uint64_t> last_change_{0};
  std::atomic<bool> is_posted_{false};
  std::mutex mutex_;  // guards the next three; not held during a write
  std::condition_variable write_ended_;
  uint64_t last_written_ = 0;  // or tried
  bool is_writing_ = false;
  WorkerPool writer_{"sotto-file", 1, std::chrono::milliseconds(1)};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_
