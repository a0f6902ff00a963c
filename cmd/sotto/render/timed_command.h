// Runs the check or the reload command of `sotto render`, with a time limit.
//
// The command reads from /dev/null and writes to this process's standard error. At the limit, its
// process group is killed. Threads: blocks the caller.
#ifndef SOTTO_CMD_SOTTO_RENDER_TIMED_COMMAND_H_
#define SOTTO_CMD_SOTTO_RENDER_TIMED_COMMAND_H_

#include <string>
#include <vector>

namespace sotto::cli {

// Returns "" if the command exits with 0, and otherwise a phrase such as "exited with status 1".
std::string RunTimedCommand(const std::vector<std::string>& argv, double limit_s);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_TIMED_COMMAND_H_
