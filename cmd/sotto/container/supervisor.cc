#include "cmd/sotto/container/supervisor.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <optional>
#include <string>

#include "cmd/sotto/exit_code.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr int kSignalExitBase = 128;
constexpr timespec kRestartPollInterval{5, 0};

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

sigset_t SupervisedSignals() {
  sigset_t handled;
  sigemptyset(&handled);
  for (const int number : {SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2}) {
    sigaddset(&handled, number);
  }
  return handled;
}

pid_t ForkChild(const std::function<int()>& child) {
  std::fflush(nullptr);
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid == 0) BecomeChild(parent, SupervisedSignals(), child);
  return pid;
}

// Returns the exit code, or nothing if the child must be started again.
std::optional<int> AwaitChild(pid_t pid, const std::function<bool()>& wants_restart) {
  const sigset_t handled = SupervisedSignals();
  int stop_signal = 0;
  bool is_restarting = false;
  while (true) {
    const bool polls = wants_restart && stop_signal == 0 && !is_restarting;
    const int number = sigtimedwait(&handled, nullptr, polls ? &kRestartPollInterval : nullptr);
    if (number < 0 && errno == EAGAIN && polls && wants_restart()) {
      is_restarting = true;
      kill(pid, SIGUSR1);
    }
    if (number > 0 && number != SIGCHLD) kill(pid, number);
    if (stop_signal == 0 && (number == SIGTERM || number == SIGINT)) stop_signal = number;
    int status = 0;
    for (pid_t ended = 0; (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
      if (ended != pid) continue;
      if (is_restarting && stop_signal == 0) return std::nullopt;
      if (WIFEXITED(status)) return WEXITSTATUS(status);
      return WTERMSIG(status) == stop_signal ? 0 : kSignalExitBase + WTERMSIG(status);
    }
  }
}

}  // namespace

absl::StatusOr<int> Supervise(const std::function<int()>& child,
                              const std::function<bool()>& wants_restart) {
  const sigset_t handled = SupervisedSignals();
  sigset_t before;
  // The kernel delivers a blocked signal even to PID 1.
  sigprocmask(SIG_BLOCK, &handled, &before);
  std::signal(SIGCHLD, SIG_DFL);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  while (true) {
    const pid_t pid = ForkChild(child);
    if (pid < 0) {
      const std::string why = std::strerror(errno);
      sigprocmask(SIG_SETMASK, &before, nullptr);
      return CodedError(absl::StatusCode::kUnavailable, codes::kStartFailed, "cannot fork: " + why);
    }
    if (const std::optional<int> code = AwaitChild(pid, wants_restart)) return *code;
  }
}

bool SucceedsInChild(const std::function<int()>& child) {
  constexpr int kPollMs = 50;
  const pid_t pid = ForkChild(child);
  if (pid < 0) return false;
  int status = 0;
  while (waitpid(pid, &status, WNOHANG) == 0) {
    sigset_t pending;
    sigpending(&pending);
    if (sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1)
      kill(pid, SIGKILL);
    poll(nullptr, 0, kPollMs);
  }
  return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

}  // namespace sotto::cli
