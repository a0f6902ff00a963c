// Atomic writes that have not finished, because the disk hangs or their process was killed.
//
// Threads: safe.
#ifndef SOTTO_STORE_FILES_PENDING_WRITES_H_
#define SOTTO_STORE_FILES_PENDING_WRITES_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace sotto {

// Marks a write of this process as running, for its own lifetime.
class PendingWrite {
 public:
  using Clock = std::chrono::steady_clock;

  explicit PendingWrite(std::string path);
  ~PendingWrite();
  PendingWrite(const PendingWrite&) = delete;
  PendingWrite& operator=(const PendingWrite&) = delete;

  // The path of a write below `directory` that began before `time`. It does not touch the disk.
  static std::optional<std::string> FindOlderThan(Clock::time_point time,
                                                  const std::string& directory);

 private:
  const std::string path_;
  const Clock::time_point start_ = Clock::now();
};

// Counts this process's failed writes. A change tells the agent to test its disk.
std::atomic<uint64_t>& FailedWrites();

// NAME for AtomicWrite's temporary file ".NAME.PID.COUNT.new", and empty for any other file name.
std::string_view TargetOfTemporaryFile(std::string_view name);

// Deletes the temporary files of processes that have ended, because they can hold copies of keys.
// This process must not be writing there.
void RemoveTemporaryFiles(const std::string& directory);

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_PENDING_WRITES_H_
