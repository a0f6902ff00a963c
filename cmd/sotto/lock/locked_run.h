// Runs a command while this process holds a lease: acquire, renew, stop the command, release.
//
// Threads: one. Errors: printed through the context; the result is the exit code.
#ifndef SOTTO_CMD_SOTTO_LOCK_LOCKED_RUN_H_
#define SOTTO_CMD_SOTTO_LOCK_LOCKED_RUN_H_

#include <cstdint>
#include <string>
#include <vector>

#include "cmd/sotto/context.h"
#include "cmd/sotto/lock/candidate.h"
#include "sotto/time.h"

namespace sotto::cli {

struct LockedRun {
  CandidateFlags candidate;
  std::vector<std::string> command;
  Duration grace;  // at most half the TTL
  Duration wait;   // for the lease; Duration::Max(): without a limit
  Duration hold_at_least;
  Duration period;  // of --every; otherwise zero
  bool waits_for_children = false;
  int64_t exit_if_held = -1;  // -1: report it as an error
  int64_t exit_if_lost = kExitTryAgain;
};

int RunLocked(Context& context, const LockedRun& run);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_LOCKED_RUN_H_
