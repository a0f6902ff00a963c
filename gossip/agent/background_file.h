// A state file that is written in the background, so that a slow disk delays no caller.
//
// Threads: any. A thread exists only during a write. Only the destructor waits for the disk.
// Errors: none. Retry and the destructor repeat a failed write.
#ifndef SOTTO_GOSSIP_AGENT_BACKGROUND_FILE_H_
#define SOTTO_GOSSIP_AGENT_BACKGROUND_FILE_H_

#include <chrono>
#include <mutex>
#include <optional>
#include <string>

#include "gossip/base/worker_pool.h"
#include "store/files/state_directory.h"

namespace sotto {

class BackgroundFile {
 public:
  BackgroundFile(const std::string& state_dir, StateFile file)
      : directory_(state_dir), file_(file) {}
  ~BackgroundFile();
  BackgroundFile(const BackgroundFile&) = delete;
  BackgroundFile& operator=(const BackgroundFile&) = delete;

  std::string path() const { return directory_.PathOf(file_); }
  // Replaces any content that is still waiting to be written.
  void Write(std::string bytes);
  void Retry();

 private:
  void Flush();

  const StateDirectory directory_;
  const StateFile file_;
  std::mutex mutex_;
  std::optional<std::string> pending_;
  bool is_writing_ = false;
  WorkerPool writer_{"sotto-file", 1, std::chrono::milliseconds(1)};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_BACKGROUND_FILE_H_
