// Runs a command while this process holds a lease: acquire, renew, stop the command, release.
//
// Threads: one. Errors: printed through the context; the result is the exit code.
#ifndef SOTTO_CMD_SOTTO_LOCK_LOCKED_RUN_H_
#define SOTTO_CMD_SOTTO_LOCK_LOCKED_RUN_H_

#include <string>
#include <vector>

#include "cmd/sotto/context.h"
#include "gossip/base/time.h"

namespace sotto::cli {

struct LockedRun {
  std::string name;
  std::vector<std::string> command;
  Duration ttl;
  Duration grace;  // at most half the TTL
  Duration wait;   // for the lease; Duration::Max(): without a limit
};

int RunLocked(Context& context, const LockedRun& run);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_LOCKED_RUN_H_
