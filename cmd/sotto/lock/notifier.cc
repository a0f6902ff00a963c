#include "cmd/sotto/lock/notifier.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>

#include <csignal>
#include <cstring>
#include <ostream>

#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/subprocess.h"

namespace sotto::cli {
namespace {

constexpr Duration kNotifyTimeout = Duration::Seconds(10);
constexpr size_t kQueuedStatesMax = 4;

}  // namespace

LockNotifier::~LockNotifier() {
  if (!state_.empty()) Enter("stopped");
  while (child_ > 0 || !queue_.empty()) {
    poll(nullptr, 0, 10);
    Poll();
  }
}

void LockNotifier::Enter(const std::string& state) {
  if (!command_.empty() && std::exchange(state_, state) != state) queue_.push_back(state);
  if (queue_.size() > kQueuedStatesMax) queue_.pop_front();
  Poll();
}

void LockNotifier::Poll() {
  if (child_ > 0) {
    int status = 0;
    if (waitpid(child_, &status, WNOHANG) == 0) {
      if (BootNow() < kill_at_) return;
      Warn("did not finish within 10 s, and is killed");
      kill(-child_, SIGKILL);
      kill_at_ = Instant::Never();
      return;
    }
    if (status != 0 && kill_at_ != Instant::Never()) Warn("failed");
    child_ = -1;
  }
  if (queue_.empty()) return;
  Start(queue_.front());
  queue_.pop_front();
}

void LockNotifier::Start(const std::string& state) {
  const Descriptor nothing(open("/dev/null", O_RDONLY | O_CLOEXEC));
  const std::string script =
      "export SOTTO_LOCK_NAME=\"$1\" SOTTO_LOCK_STATE=\"$2\"; shift 2; " + command_;
  const StartedSubprocess child =
      StartSubprocess({.argv = {"/bin/sh", "-c", script, "notify", lock_, state},
                       .stdin_fd = nothing.get(),
                       .close_other_fds = true,
                       .group = SubprocessOptions::Group::kNewGroup,
                       .signals = SubprocessOptions::Signals::kResetAll});
  if (child.error != 0) return Warn(std::string("did not start: ") + std::strerror(child.error));
  child_ = child.pid;
  kill_at_ = BootNow() + kNotifyTimeout;
}

void LockNotifier::Warn(const std::string& problem) {
  context_.err() << "warning: the --notify command " << problem << ". The lock is not affected.\n"
                 << std::flush;
}

}  // namespace sotto::cli
