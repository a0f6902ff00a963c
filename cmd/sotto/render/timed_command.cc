#include "cmd/sotto/render/timed_command.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstring>
#include <thread>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/subprocess.h"

namespace sotto::cli {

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
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::duration<double>(limit_s);
  int status = 0;
  while (waitpid(child.pid, &status, WNOHANG) == 0) {
    if (std::chrono::steady_clock::now() >= deadline) {
      kill(-child.pid, SIGKILL);
      WaitForSubprocess(child.pid);
      return absl::StrCat("did not finish within ", limit_s, " s");
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  if (WIFSIGNALED(status)) return absl::StrCat("was killed by signal ", WTERMSIG(status));
  return WEXITSTATUS(status) == 0 ? "" : absl::StrCat("exited with status ", WEXITSTATUS(status));
}

}  // namespace sotto::cli
