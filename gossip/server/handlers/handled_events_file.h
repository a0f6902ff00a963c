// Reads and writes the state file `handled-events`. Each write stores the owner's current content.
//
// Threads: safe. MarkChanged and FlushSoon never wait for the disk.
// Errors: they are logged. A damaged file counts as empty, and each flush retries a failed write.
#ifndef SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_
#define SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <mutex>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "gossip/base/worker_pool.h"
#include "sotto/log.h"
#include "store/files/state_directory.h"

namespace sotto {

class HandledEventsFile {
 public:
  // `content` is called on the writing thread, one call at a time.
  HandledEventsFile(const std::string& state_dir, std::function<std::string()> content,
                    LogSink log);

  // Returns nothing if the file does not exist.
  std::optional<std::string> Read() const;

  void MarkChanged() { is_changed_ = true; }
  // All marked changes are durable on return, unless the write fails.
  void Flush();
  // Flushes on another thread.
  void FlushSoon();
  // Flushes, and ignores later calls of FlushSoon.
  void Close();

 private:
  void Warn(const std::string& event, const absl::Status& status, const std::string& advice) const;

  const StateDirectory directory_;
  const std::function<std::string()> content_;
  const LogSink log_;
  std::atomic<bool> is_changed_{false};
  std::atomic<bool> is_posted_{false};
  std::mutex mutex_;  // held during a write; guards has_failed_
  bool has_failed_ = false;
  WorkerPool writer_{"sotto-file", 1, std::chrono::milliseconds(1)};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_HANDLERS_HANDLED_EVENTS_FILE_H_
