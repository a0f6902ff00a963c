// Lets `sotto-web --reload PID` learn the result of a reload. The request is a SIGHUP from
// sigqueue(), and the reply is a queued SIGURG, which any other process ignores by default.
#ifndef SOTTO_CMD_WEB_RELOAD_SIGNAL_H_
#define SOTTO_CMD_WEB_RELOAD_SIGNAL_H_

#include <sys/types.h>

#include <csignal>

#include "absl/status/statusor.h"

namespace sotto {

// Whether the process applied its configuration. Waits up to a minute. The caller must have no
// other threads.
absl::StatusOr<bool> RequestReload(pid_t server);

// Does nothing for a SIGHUP from kill().
void ReplyToReload(const siginfo_t& request, bool is_applied);

}  // namespace sotto

#endif  // SOTTO_CMD_WEB_RELOAD_SIGNAL_H_
