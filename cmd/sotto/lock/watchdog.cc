#include "cmd/sotto/lock/watchdog.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <utility>

#include "gossip/base/subprocess.h"
#include "store/agent/lease/boot_clock.h"

namespace sotto::cli {
namespace {

constexpr Duration kGroupPollInterval = Duration::Millis(10);
constexpr Duration kKillTimeout = Duration::Seconds(1);

// From the caller to the watchdog.
struct WatchdogOrder {
  Instant kill_at;
  int64_t signal = 0;
};

// From the watchdog: first the process group, then how it ended.
struct WatchdogNotice {
  pid_t group = -1;
  bool has_ended = false;
  Watchdog::Ending ending;
};

template <typename T>
void SendRecord(int socket, const T& record) {
  send(socket, &record, sizeof record, MSG_DONTWAIT | MSG_NOSIGNAL);
}

std::vector<pid_t> ChildrenOf(pid_t parent) {
  std::vector<pid_t> children;
  std::error_code error;
  std::filesystem::directory_iterator task("/proc/" + std::to_string(parent) + "/task", error);
  for (; !error && task != std::filesystem::directory_iterator(); task.increment(error)) {
    std::ifstream list(task->path() / "children");
    for (pid_t child = 0; list >> child;) children.push_back(child);
  }
  return children;
}

// Signals the group, and the processes that have left it, such as those under `timeout`. `tree`
// starts with the children of this process. Returns one of them, or 0 if there is none.
pid_t SignalCommand(std::vector<pid_t> tree, pid_t group, int signal) {
  for (size_t i = 0; i < tree.size(); ++i) {
    for (const pid_t child : ChildrenOf(tree[i])) tree.push_back(child);
  }
  if (group > 0) kill(-group, signal);
  for (const pid_t pid : tree) {
    if (getpgid(pid) != group) kill(pid, signal);
  }
  return tree.empty() ? 0 : tree[0];
}

// `pkill -f "sotto lock"` must not find the watchdog.
void RenameWatchdog() {
  constexpr char kName[] = "lock-watchdog";
  prctl(PR_SET_NAME, kName);
  std::ifstream file("/proc/self/cmdline");
  const std::string words(std::istreambuf_iterator<char>(file), {});
  if (words.size() < sizeof kName || std::strcmp(words.c_str(), program_invocation_name) != 0) {
    return;
  }
  std::memset(program_invocation_name, 0, words.size());
  std::memcpy(program_invocation_name, kName, sizeof kName);
}

// The watchdog process.
class Guard {
 public:
  Guard(int socket, Duration grace, Instant kill_at)
      : socket_(socket), grace_(grace), kill_at_(kill_at) {}

  Watchdog::Ending Run(const std::vector<std::string>& argv) {
    if (!Prepare()) return {.start_error = errno, .is_orderly = true};
    if (BootNow() >= kill_at_ - grace_) return {.is_expired = true, .is_orderly = true};
    const StartedSubprocess child =
        StartSubprocess({.argv = argv,
                         .search_path = true,
                         .group = SubprocessOptions::Group::kNewGroup,
                         .signals = SubprocessOptions::Signals::kResetTermination,
                         .dies_with_parent = true});
    if (child.error != 0) return {.start_error = child.error, .is_orderly = true};
    group_ = child.pid;
    SendRecord(socket_, WatchdogNotice{.group = group_});
    while (!HasCommandEnded() && BootNow() < kill_at_ + kKillTimeout) {
      Enforce();
      Sleep();
      ReadOrders();
    }
    if (!HasCommandEnded()) {  // the watchdog has slept through the deadline, or may not signal
      Kill();
      poll(nullptr, 0, static_cast<int>(kKillTimeout.millis()));
      if (!HasCommandEnded()) ending_.survivor = std::max(Signal(SIGKILL), 1);
    }
    const int status = ending_.wait_status;
    ending_.is_orderly =
        !has_killed_ && (WIFEXITED(status) || sigismember(&requested_, WTERMSIG(status)) == 1);
    return ending_;
  }

 private:
  bool Prepare() {
    setsid();  // Ctrl-Z and a closed terminal must not reach this process
    RenameWatchdog();
    prctl(PR_SET_CHILD_SUBREAPER, 1);  // the command's orphans become children of this process
    sigemptyset(&requested_);
    sigaddset(&requested_, SIGTERM);
    std::signal(SIGCHLD, SIG_DFL);
    sigset_t child;
    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    sigprocmask(SIG_BLOCK, &child, nullptr);
    children_ = Descriptor(signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK));
    timer_ = Descriptor(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC));
    return children_.ok() && timer_.ok();
  }

  bool HasCommandEnded() {
    signalfd_siginfo ignored{};
    while (read(children_.get(), &ignored, sizeof ignored) > 0) continue;
    int status = 0;
    pid_t pid = 0;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
      if (pid != group_) continue;
      ending_.wait_status = status;
      has_leader_ended_ = true;
    }
    return pid < 0 && errno == ECHILD;
  }

  pid_t Signal(int signal) const { return SignalCommand(ChildrenOf(getpid()), group_, signal); }

  void Enforce() {
    const Instant now = BootNow();
    const bool is_late = now >= kill_at_ - grace_;
    if (!is_stopping_ && (is_late || has_leader_ended_ || is_caller_gone_)) {
      is_stopping_ = true;
      ending_.is_expired = !has_leader_ended_;
      kill_at_ = std::min(kill_at_, now + grace_);
      Signal(SIGTERM);
    }
    if (now >= kill_at_) Kill();
  }

  void Kill() {
    if (!is_stopping_) ending_.is_expired = true;
    has_killed_ = true;
    Signal(SIGKILL);
  }

  // After the kill time, SIGKILL is repeated: a process may have forked in the meantime.
  void Sleep() {
    Instant wake = kill_at_ - grace_;
    if (is_stopping_) wake = BootNow() + kGroupPollInterval;
    const itimerspec at{.it_value = {wake.nanos() / 1'000'000'000, wake.nanos() % 1'000'000'000}};
    timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &at, nullptr);
    std::array<pollfd, 3> fds = {{{is_caller_gone_ ? -1 : socket_, POLLIN, 0},
                                  {children_.get(), POLLIN, 0},
                                  {timer_.get(), POLLIN, 0}}};
    poll(fds.data(), fds.size(), -1);
  }

  void ReadOrders() {
    for (WatchdogOrder order; !is_caller_gone_;) {
      const ssize_t size = recv(socket_, &order, sizeof order, MSG_DONTWAIT);
      if (size < 0 && errno == EAGAIN) return;
      is_caller_gone_ = size != sizeof order;
      if (is_caller_gone_) return;
      kill_at_ = is_stopping_ ? std::min(kill_at_, order.kill_at) : order.kill_at;
      if (order.signal == 0) continue;
      sigaddset(&requested_, static_cast<int>(order.signal));
      Signal(static_cast<int>(order.signal));
    }
  }

  const int socket_;
  const Duration grace_;
  Instant kill_at_;
  Descriptor children_;
  Descriptor timer_;
  sigset_t requested_{};
  pid_t group_ = -1;
  bool has_leader_ended_ = false;
  bool is_caller_gone_ = false;
  bool is_stopping_ = false;
  bool has_killed_ = false;
  Watchdog::Ending ending_;
};

}  // namespace

Watchdog::Watchdog(const std::vector<std::string>& argv, const std::vector<std::string>& variables,
                   Duration grace, Instant kill_at)
    : kill_at_(kill_at) {
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0) {
    start_error_ = errno;
    return;
  }
  socket_ = Descriptor(ends[0]);
  const Descriptor other_end(ends[1]);
  earlier_children_ = ChildrenOf(getpid());
  prctl(PR_SET_CHILD_SUBREAPER, 1);  // in case the watchdog dies
  watchdog_ = fork();
  if (watchdog_ < 0) start_error_ = errno;
  if (watchdog_ != 0) return;
  socket_.Reset();
  std::vector<std::string> copies = variables;
  for (std::string& variable : copies) putenv(variable.data());
  const Ending ending = Guard(other_end.get(), grace, kill_at).Run(argv);
  SendRecord(other_end.get(), WatchdogNotice{.has_ended = true, .ending = ending});
  _exit(0);
}

Watchdog::~Watchdog() {
  if (watchdog_ <= 0) return;
  kill(watchdog_, SIGKILL);
  WaitForSubprocess(watchdog_);
}

void Watchdog::SetKillTime(Instant kill_at) {
  kill_at_ = kill_at;
  Forward(0);
}

void Watchdog::Forward(int signal) { SendRecord(socket_.get(), WatchdogOrder{kill_at_, signal}); }

std::optional<Watchdog::Ending> Watchdog::Wait(Instant until, int other_fd) {
  if (start_error_ != 0) return Ending{.start_error = start_error_, .is_orderly = true};
  const int64_t wait_ms = (std::min(until, kill_at_) - BootNow()).millis() + 1;
  std::array<pollfd, 2> fds = {{{socket_.get(), POLLIN, 0}, {other_fd, POLLIN, 0}}};
  poll(fds.data(), fds.size(), static_cast<int>(std::max<int64_t>(wait_ms, 0)));
  if (std::optional<Ending> ending = ReadNotices()) return ending;
  if (BootNow() < kill_at_) return std::nullopt;
  return KillAll({.is_expired = true});
}

// This includes the watchdog, whose children then become those of the caller.
Watchdog::Ending Watchdog::KillAll(Ending ending) {
  watchdog_ = -1;
  for (const Instant give_up = BootNow() + kKillTimeout; BootNow() < give_up;) {
    while (waitpid(-1, nullptr, WNOHANG) > 0) continue;
    std::vector<pid_t> children = ChildrenOf(getpid());
    for (const pid_t pid : earlier_children_) std::erase(children, pid);
    ending.survivor = SignalCommand(std::move(children), std::exchange(group_, -1), SIGKILL);
    if (ending.survivor == 0) break;
    poll(nullptr, 0, static_cast<int>(kGroupPollInterval.millis()));
  }
  return ending;
}

std::optional<Watchdog::Ending> Watchdog::ReadNotices() {
  for (WatchdogNotice notice;;) {
    const ssize_t size = recv(socket_.get(), &notice, sizeof notice, MSG_DONTWAIT);
    if (size < 0 && errno == EAGAIN) return std::nullopt;
    if (size < 0 && errno == ECONNRESET) continue;  // unread orders; notices may still follow
    if (size != sizeof notice) break;
    if (notice.has_ended) return notice.ending;
    group_ = notice.group;
  }
  // The watchdog was killed, and the kernel has killed the command's first process.
  return KillAll({.wait_status = SIGKILL});
}

}  // namespace sotto::cli
