#include "cmd/sotto/commands/run_program.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/poller.h"
#include "gossip/base/subprocess.h"

namespace sotto::cli {

int RunProgram(const std::vector<std::string>& words, const std::string& output) {
  Descriptor out, err;
  if (!output.empty()) {
    out = Descriptor(open(output.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    err = Descriptor(open("/dev/null", O_WRONLY | O_CLOEXEC));
    if (!out.ok() || !err.ok()) return -1;
  }
  const StartedSubprocess child = StartSubprocess(
      {.argv = words, .search_path = true, .stdout_fd = out.get(), .stderr_fd = err.get()});
  if (child.error != 0) return -1;
  const int status = WaitForSubprocess(child.pid);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

std::string RunTimedCommand(const std::vector<std::string>& argv, double limit_s) {
  // If the parent process ignored SIGCHLD, the kernel would discard the exit status.
  signal(SIGCHLD, SIG_DFL);
  const Descriptor no_input(open("/dev/null", O_RDONLY | O_CLOEXEC));
  const StartedSubprocess child =
      StartSubprocess({.argv = argv,
                       .search_path = true,
                       .stdin_fd = no_input.get(),
                       .stdout_fd = STDERR_FILENO,
                       .group = SubprocessOptions::Group::kNewGroup,
                       .signals = SubprocessOptions::Signals::kResetAll});
  if (child.error != 0) return absl::StrCat("could not be started: ", std::strerror(child.error));
  const Poller poller(std::chrono::duration<double>(limit_s), std::chrono::milliseconds(10));
  int status = 0;
  while (waitpid(child.pid, &status, WNOHANG) == 0) {
    if (!poller.Wait()) {
      kill(-child.pid, SIGKILL);
      WaitForSubprocess(child.pid);
      return absl::StrCat("did not finish within ", limit_s, " s");
    }
  }
  if (WIFSIGNALED(status)) return absl::StrCat("was killed by signal ", WTERMSIG(status));
  return WEXITSTATUS(status) == 0 ? "" : absl::StrCat("exited with status ", WEXITSTATUS(status));
}

}  // namespace sotto::cli
