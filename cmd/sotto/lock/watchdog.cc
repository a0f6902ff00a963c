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

#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/short_list.h"
#include "gossip/base/subprocess.h"

namespace sotto::cli {
namespace {

constexpr Duration kGroupPollInterval = Duration::Millis(10);
constexpr Duration kSurvivorPollInterval = Duration::Millis(250);
constexpr Duration kKillTimeout = Duration::Seconds(1);

// From the caller to the watchdog.
struct WatchdogRequest {
  Instant kill_at;
  int64_t signal = 0;
  bool stops = false;
};

// From the watchdog: the process group, then possibly a survivor, then how the command ended.
struct WatchdogReport {
  pid_t group = -1;
  pid_t survivor = 0;
  bool has_ended = false;
  Watchdog::ExitStatus exit_status;
};

template <typename T>
void SendRecord(int socket, const T& record) {
  send(socket, &record, sizeof record, MSG_DONTWAIT | MSG_NOSIGNAL);
}

std::vector<pid_t> Descendants(const std::vector<pid_t>& spared = {}) {
  std::vector<pid_t> tree = ChildrenOf(getpid());
  for (const pid_t pid : spared) std::erase(tree, pid);
  for (size_t i = 0; i < tree.size(); ++i) {
    for (const pid_t child : ChildrenOf(tree[i])) tree.push_back(child);
  }
  return tree;
}

std::string DescribeDescendants() {
  constexpr size_t kNamed = 30;
  std::vector<std::string> processes;
  for (const pid_t pid : Descendants()) {
    std::string name;
    std::getline(std::ifstream("/proc/" + std::to_string(pid) + "/comm"), name);
    processes.push_back(name + " (" + std::to_string(pid) + ")");
  }
  return ShortList(processes, kNamed);
}

// Signals the group, and the descendants of this process that have left it, such as those under
// `timeout`. It skips the children in `spared`. Returns another child, or 0 if there is none.
pid_t SignalCommand(pid_t group, int signal, const std::vector<pid_t>& spared = {}) {
  // The search is slow if there are many threads, so SIGKILL does not wait for it. It is repeated,
  // and finds the orphans later. Other signals are sent once, so the search must come first.
  if (group > 0 && signal == SIGKILL) kill(-group, signal);
  const std::vector<pid_t> tree = Descendants(spared);
  if (group > 0 && signal != SIGKILL) kill(-group, signal);
  for (const pid_t pid : tree) {
    if (signal == SIGKILL || getpgid(pid) != group) kill(pid, signal);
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
class WatchdogProcess {
 public:
  WatchdogProcess(int socket, Duration grace, Instant kill_at, bool waits_for_children)
      : socket_(socket),
        grace_(grace),
        waits_for_children_(waits_for_children),
        kill_at_(kill_at),
        lease_kill_at_(kill_at) {}

  Watchdog::ExitStatus Run(const std::vector<std::string>& argv) {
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
    SendRecord(socket_, WatchdogReport{.group = group_});
    while (!HasCommandEnded() && BootNow() < GiveUpTime()) {
      Enforce();
      Sleep();
      ReadRequests();
    }
    if (!HasCommandEnded()) {  // the watchdog has slept through the deadline, or may not signal
      for (const Instant end = BootNow() + kKillTimeout; !HasCommandEnded() && BootNow() < end;) {
        Kill();
        poll(nullptr, 0, static_cast<int>(kGroupPollInterval.millis()));
      }
      if (!HasCommandEnded()) exit_status_.survivor = Survivor();
    }
    const int status = exit_status_.wait_status;
    exit_status_.is_orderly =
        !has_killed_ && (WIFEXITED(status) || sigismember(&requested_, WTERMSIG(status)) == 1);
    return exit_status_;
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
    while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
      if (WIFSTOPPED(status)) {  // a suspended command would hold the lock indefinitely
        Signal(SIGCONT);
        continue;
      }
      if (pid != group_) continue;
      exit_status_.wait_status = status;
      has_leader_ended_ = true;
      LimitChildren();
    }
    return pid < 0 && errno == ECHILD;
  }

  void LimitChildren() {
    if (!has_leader_ended_ || (waits_for_children_ && !was_told_to_end_)) return;
    stop_at_ = std::min(stop_at_, BootNow() + grace_);
  }

  // While the lease is renewed, no other node can start beside a process that survives SIGKILL.
  Instant GiveUpTime() const {
    return (is_caller_gone_ ? kill_at_ : lease_kill_at_) + kKillTimeout;
  }

  // Children can run for days, and the kernel may reuse the ID of the empty group in that time.
  void Signal(int signal) const {
    const bool may_be_reused = has_survivor_ || (has_leader_ended_ && waits_for_children_);
    SignalCommand(may_be_reused ? -1 : group_, signal);
  }

  static pid_t Survivor() {
    const std::vector<pid_t> children = ChildrenOf(getpid());
    return children.empty() ? -1 : children[0];
  }

  void Enforce() {
    const Instant now = BootNow();
    const bool is_late = now >= kill_at_ - grace_;
    if (!is_stopping_ && (is_late || now >= stop_at_ || is_caller_gone_)) {
      is_stopping_ = true;
      exit_status_.is_expired = !has_leader_ended_ || (waits_for_children_ && !was_told_to_end_);
      if (has_leader_ended_) {
        DescribeDescendants().copy(exit_status_.unfinished.data(),
                                   exit_status_.unfinished.size() - 1);
      }
      kill_at_ = std::min(kill_at_, now + grace_);
      Signal(SIGTERM);
      Signal(SIGCONT);
    }
    if (now >= kill_at_) Kill();
    if (now >= kill_at_ + kKillTimeout && !std::exchange(has_survivor_, true)) {
      SendRecord(socket_, WatchdogReport{.survivor = Survivor()});  // the caller forgets the group
    }
  }

  void Kill() {
    if (!is_stopping_) exit_status_.is_expired = true;
    has_killed_ = true;
    Signal(SIGKILL);
  }

  // After the kill time, SIGKILL is repeated: a process may have forked in the meantime.
  void Sleep() {
    Instant wake = std::min(stop_at_, kill_at_ - grace_);
    if (is_stopping_)
      wake = BootNow() + (has_survivor_ ? kSurvivorPollInterval : kGroupPollInterval);
    const itimerspec at{.it_value = {wake.nanos() / 1'000'000'000, wake.nanos() % 1'000'000'000}};
    timerfd_settime(timer_.get(), TFD_TIMER_ABSTIME, &at, nullptr);
    std::array<pollfd, 3> fds = {{{is_caller_gone_ ? -1 : socket_, POLLIN, 0},
                                  {children_.get(), POLLIN, 0},
                                  {timer_.get(), POLLIN, 0}}};
    poll(fds.data(), fds.size(), -1);
  }

  void ReadRequests() {
    for (WatchdogRequest request; !is_caller_gone_;) {
      const ssize_t size = recv(socket_, &request, sizeof request, MSG_DONTWAIT);
      if (size < 0 && errno == EAGAIN) return;
      is_caller_gone_ = size != sizeof request;
      if (is_caller_gone_) return;
      lease_kill_at_ = request.kill_at;
      kill_at_ = is_stopping_ ? std::min(kill_at_, request.kill_at) : request.kill_at;
      if (request.stops) stop_at_ = BootNow();
      if (request.signal == 0) continue;
      const int signal = static_cast<int>(request.signal);
      if (signal != SIGUSR1 && signal != SIGUSR2) sigaddset(&requested_, signal);
      Signal(signal);
      Signal(SIGCONT);  // a suspended process does not handle signals
      if (signal == SIGTERM || signal == SIGINT || signal == SIGQUIT) was_told_to_end_ = true;
      LimitChildren();
    }
  }

  const int socket_;
  const Duration grace_;
  const bool waits_for_children_;
  Instant stop_at_ = Instant::Never();
  Instant kill_at_;
  Instant lease_kill_at_;  // unlike kill_at_, it is also extended while the command is stopped
  Descriptor children_;
  Descriptor timer_;
  sigset_t requested_{};  // the signals that have asked the command to stop
  pid_t group_ = -1;
  bool has_leader_ended_ = false;
  bool is_caller_gone_ = false;
  bool was_told_to_end_ = false;
  bool is_stopping_ = false;
  bool has_killed_ = false;
  bool has_survivor_ = false;
  Watchdog::ExitStatus exit_status_;
};

}  // namespace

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

pid_t KillDescendants(pid_t group, std::vector<pid_t> spared) {
  for (const Instant give_up = BootNow() + kKillTimeout;;) {
    pid_t survivor = SignalCommand(std::exchange(group, -1), SIGKILL, spared);
    pid_t reaped = 0;
    while ((reaped = waitpid(-1, nullptr, WNOHANG)) > 0) std::erase(spared, reaped);
    if (reaped < 0) return 0;  // no child is left
    // /proc can miss a child, but waitpid cannot.
    if (survivor == 0 && spared.empty()) survivor = -1;
    if (survivor == 0 || BootNow() >= give_up) return survivor;
    poll(nullptr, 0, static_cast<int>(kGroupPollInterval.millis()));
  }
}

bool Watchdog::CanFindDescendants() {
  const std::string pid = std::to_string(getpid());
  return std::ifstream("/proc/" + pid + "/task/" + pid + "/children").is_open();
}

Watchdog::Watchdog(const std::vector<std::string>& argv, const std::vector<std::string>& variables,
                   Duration grace, Instant kill_at, bool waits_for_children)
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
  const ExitStatus exit_status =
      WatchdogProcess(other_end.get(), grace, kill_at, waits_for_children).Run(argv);
  SendRecord(other_end.get(), WatchdogReport{.has_ended = true, .exit_status = exit_status});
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

void Watchdog::Forward(int signal) { SendRecord(socket_.get(), WatchdogRequest{kill_at_, signal}); }

void Watchdog::Stop() { SendRecord(socket_.get(), WatchdogRequest{kill_at_, 0, true}); }

std::optional<Watchdog::ExitStatus> Watchdog::Wait(Instant until, int other_fd) {
  if (start_error_ != 0) return ExitStatus{.start_error = start_error_, .is_orderly = true};
  const int64_t wait_ms = (std::min(until, kill_at_) - BootNow()).millis() + 1;
  std::array<pollfd, 2> fds = {{{socket_.get(), POLLIN, 0}, {other_fd, POLLIN, 0}}};
  poll(fds.data(), fds.size(), static_cast<int>(std::max<int64_t>(wait_ms, 0)));
  if (std::optional<ExitStatus> exit_status = ReadReports()) return exit_status;
  if (BootNow() < kill_at_) return std::nullopt;
  return KillAll({.is_expired = true});
}

// This includes the watchdog, whose children then become those of the caller.
Watchdog::ExitStatus Watchdog::KillAll(ExitStatus exit_status) {
  watchdog_ = -1;
  exit_status.survivor = KillDescendants(std::exchange(group_, -1), earlier_children_);
  return exit_status;
}

std::optional<Watchdog::ExitStatus> Watchdog::ReadReports() {
  for (WatchdogReport report;;) {
    const ssize_t size = recv(socket_.get(), &report, sizeof report, MSG_DONTWAIT);
    if (size < 0 && errno == EAGAIN) return std::nullopt;
    if (size < 0 && errno == ECONNRESET) continue;  // unread requests; reports may still follow
    if (size != sizeof report) break;
    if (report.has_ended) return report.exit_status;
    group_ = report.group;
    survivor_ = report.survivor;
  }
  // The watchdog was killed, and the kernel has killed the command's first process.
  return KillAll({.wait_status = SIGKILL});
}

}  // namespace sotto::cli
