// Runs the external programs that commands need, such as systemctl.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_RUN_PROGRAM_H_
#define SOTTO_CMD_SOTTO_COMMANDS_RUN_PROGRAM_H_

#include <string>
#include <vector>

namespace sotto::cli {

// Runs a program from PATH without a shell and waits for it. Returns its exit code, or -1 if it
// could not start or was killed. If `output` is set, stdout goes to that new file and stderr is
// discarded. Otherwise the program inherits both.
int RunProgram(const std::vector<std::string>& words, const std::string& output = "");

// Runs a program that reads from /dev/null and writes to this process's standard error. At the time
// limit, its process group is killed. Returns "" if the program exits with 0, and otherwise a
// phrase such as "exited with status 1".
std::string RunTimedCommand(const std::vector<std::string>& argv, double limit_s);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_RUN_PROGRAM_H_
