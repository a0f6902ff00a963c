// The file that `sotto run` locks in the node's directory.
// Ownership, threads and errors: none.
#ifndef SOTTO_CMD_SOTTO_RUN_LOCK_FILE_H_
#define SOTTO_CMD_SOTTO_RUN_LOCK_FILE_H_

#include <unistd.h>

#include <string>

namespace sotto::cli {

inline constexpr char kRunLockFile[] = "run.lock";

// `sotto run` creates its lock file at once, and the configuration only after the node has joined.
inline bool IsAwaitingJoin(const std::string& config) {
  const std::string lock = config.substr(0, config.rfind('/') + 1) + kRunLockFile;
  return !config.empty() && access(config.c_str(), F_OK) != 0 && access(lock.c_str(), F_OK) == 0;
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RUN_LOCK_FILE_H_
