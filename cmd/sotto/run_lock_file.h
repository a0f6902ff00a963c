// The name of the file that `sotto run` locks in the node's directory.
// Ownership, threads and errors: none; this header has only a constant.
#ifndef SOTTO_CMD_SOTTO_RUN_LOCK_FILE_H_
#define SOTTO_CMD_SOTTO_RUN_LOCK_FILE_H_

namespace sotto::cli {

inline constexpr char kRunLockFile[] = "run.lock";

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RUN_LOCK_FILE_H_
