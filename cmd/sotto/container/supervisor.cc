#include "cmd/sotto/container/supervisor.h"

#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <string>

#include "cmd/sotto/exit_code.h"
#include "gossip/base/coded_error.h"

namespace sotto::cli {
namespace {

constexpr int kSignalExitBase = 128;

[[noreturn]] void BecomeChild(pid_t parent, const sigset_t& blocked,
                              const std::function<int()>& child) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) _exit(kExitFailed);
  setsid();  // otherwise Ctrl-C would arrive twice
  std::signal(SIGHUP, SIG_IGN);
  std::signal(SIGINT, SIG_DFL);
  std::signal(SIGTERM, SIG_DFL);
  sigprocmask(SIG_UNBLOCK, &blocked, nullptr);
  const int code = child();
  std::fflush(nullptr);
  _exit(code);
}

}  // namespace

absl::StatusOr<int> Supervise(const std::function<int()>& child) {
  sigset_t handled, before;
  sigemptyset(&handled);
  for (const int number : {SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2}) {
    sigaddset(&handled, number);
  }
  // The kernel delivers a blocked signal even to PID 1.
  sigprocmask(SIG_BLOCK, &handled, &before);
  std::signal(SIGCHLD, SIG_DFL);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  std::fflush(nullptr);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0) BecomeChild(parent, handled, child);
  if (pid < 0) {
    const std::string why = std::strerror(errno);
    sigprocmask(SIG_SETMASK, &before, nullptr);
    return CodedError(absl::StatusCode::kUnavailable, "START_FAILED", "cannot fork: " + why);
  }
  int stop_signal = 0;
  while (true) {
    const int number = sigwaitinfo(&handled, nullptr);
    if (number > 0 && number != SIGCHLD) kill(pid, number);
    if (stop_signal == 0 && (number == SIGTERM || number == SIGINT)) stop_signal = number;
    int status = 0;
    for (pid_t ended = 0; (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
      if (ended != pid) continue;
      if (WIFEXITED(status)) return WEXITSTATUS(status);
      return WTERMSIG(status) == stop_signal ? 0 : kSignalExitBase + WTERMSIG(status);
    }
  }
}

}  // namespace sotto::cli
