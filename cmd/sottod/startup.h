// sottod's exit codes, and the one for a failed start. A pure function.
#ifndef SOTTO_CMD_SOTTOD_STARTUP_H_
#define SOTTO_CMD_SOTTOD_STARTUP_H_

#include "absl/status/status.h"

namespace sotto {

// Exit codes of the daemon: part of its interface.
enum DaemonExit : int {
  kExitOk = 0,      // told to end, and said goodbye
  kExitFailed = 1,  // a fault in the program, or ended before the goodbye was said
  kExitUsage = 2,   // the command line
  kExitTryAgain =
      75,  // something is in use, away or not there yet: gossip/server/program/start_exit.h
  kExitBadConfig = 78,  // a start with the same settings would fail again
};

// The exit code of a start that failed with `status`.
DaemonExit ExitCodeOf(const absl::Status& status, bool has_run_before = false);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_STARTUP_H_
