// Saves disk flushes during a node's first start, which creates many files before the node runs.
//
// While this object exists, the inventory is not written, and the files that no other file implies
// share a flush of the directory. Their content is still flushed before their rename, so a crash
// leaves each of them whole or missing. The next start creates the missing ones.
// Threads: it affects only the writes of the thread that owns it.
#ifndef SOTTO_STORE_FILES_FIRST_START_H_
#define SOTTO_STORE_FILES_FIRST_START_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "store/files/state_directory.h"

namespace sotto {

class FirstStart {
 public:
  // It has no effect if a node has already started in this directory.
  explicit FirstStart(std::string state_dir);
  ~FirstStart();
  FirstStart(const FirstStart&) = delete;
  FirstStart& operator=(const FirstStart&) = delete;

  // Makes all writes durable, and creates the inventory. Call it before the node sends anything,
  // and before other threads use the directory. STATE_UNWRITABLE.
  absl::Status Finish(uint32_t boot_number);

  // Whether this thread is in a first start.
  static bool IsRunning();
  // Whether a write of `path` can leave the flush of its directory to a later write, or to Finish.
  static bool SharesFlush(const std::string& path);

 private:
  const StateDirectory directory_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_FILES_FIRST_START_H_
