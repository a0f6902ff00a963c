#include "cmd/sotto/lock/locked_run.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <initializer_list>
#include <optional>
#include <ostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/api/client/api_client.h"
#include "cmd/sotto/lock/watchdog.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/descriptor.h"
#include "gossip/protocol/lease/values.h"
#include "store/agent/lease/boot_clock.h"

namespace sotto::cli {
namespace {

constexpr Duration kKillMargin = Duration::Millis(100);  // for the signal to take effect
// The daemon does not notice that a waiting client has gone, so each wait is short.
constexpr Duration kWaitPerCall = Duration::Seconds(1);
constexpr Duration kCallTimeout = Duration::Seconds(2);
constexpr Duration kLateReleaseTimeout = Duration::Millis(500);
constexpr Duration kRetryPause = Duration::Millis(50);
constexpr int kExitSignalBase = 128;
constexpr int kExitCannotRun = 126;
constexpr int kExitNotFound = 127;

double InSeconds(Duration time) { return static_cast<double>(time.millis()) / 1000; }

std::string SurvivorName(pid_t pid) {
  return pid > 0 ? absl::StrCat("process ", pid) : "a process";
}

// The command runs in another session, where the kernel lets it read the terminal at any time. As
// a background job, it would take the input that is meant for the shell.
void DetachBackgroundInput() {
  const pid_t foreground = tcgetpgrp(STDIN_FILENO);
  if (foreground < 0 || foreground == getpgrp()) return;
  const Descriptor nothing(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (nothing.ok()) dup2(nothing.get(), STDIN_FILENO);
}

// Receives signals through a descriptor. One that was ignored stays ignored.
class CaughtSignals {
 public:
  CaughtSignals() {
    sigemptyset(&set_);
    sigprocmask(SIG_BLOCK, nullptr, &before_);
    fd_ = Descriptor(signalfd(-1, &set_, SFD_CLOEXEC | SFD_NONBLOCK));
    Add({SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGPIPE});
  }
  ~CaughtSignals() {
    while (Take() != 0) continue;
    sigprocmask(SIG_SETMASK, &before_, nullptr);
  }
  CaughtSignals(const CaughtSignals&) = delete;
  CaughtSignals& operator=(const CaughtSignals&) = delete;

  void Add(std::initializer_list<int> signals) {
    if (!fd_.ok()) return;
    for (const int signal : signals) {
      struct sigaction action {};
      sigaction(signal, nullptr, &action);
      if (action.sa_handler != SIG_IGN) sigaddset(&set_, signal);
    }
    signalfd(fd(), &set_, 0);
    sigprocmask(SIG_BLOCK, &set_, nullptr);
  }

  bool has_interrupted() const { return has_interrupted_; }
  int fd() const { return fd_.get(); }
  // Returns 0 if none arrives in time. It drops SIGPIPE: a closed stderr must not end the holder.
  int Take(Duration wait = {}) {
    pollfd entry{fd(), POLLIN, 0};
    poll(&entry, 1, static_cast<int>(wait.millis()));
    for (signalfd_siginfo info{}; read(fd(), &info, sizeof info) > 0;) {
      if (info.ssi_signo == SIGINT) has_interrupted_ = true;
      if (info.ssi_signo != SIGPIPE) return static_cast<int>(info.ssi_signo);
    }
    return 0;
  }

 private:
  Descriptor fd_;
  bool has_interrupted_ = false;
  sigset_t set_{};
  sigset_t before_{};
};

class LockHolder {
 public:
  LockHolder(Context& context, const LockedRun& run, ApiClient client)
      : context_(context), run_(run), client_(std::move(client)) {}

  int Run() {
    if (const std::optional<int> exit = Acquire()) return *exit;
    context_.Note(absl::StrCat("Acquired lock ", run_.name, " with token ", lease_.token, "."));
    context_.out().flush();
    const Watchdog::ExitStatus exit_status = Supervise();
    if (exit_status.is_orderly) {
      Release();
    } else if (exit_status.is_expired && exit_status.survivor == 0) {
      ReleaseAtDeadline();
    }
    return Report(exit_status);
  }

  bool was_interrupted() const { return signals_.has_interrupted(); }

 private:
  Instant KillTime() const { return deadline_ - kKillMargin; }
  Duration RenewalInterval() const { return run_.ttl / lease::kRenewalsPerTtl; }

  template <typename R>
  absl::Status Ask(const R& route, const typename R::Request& request, Duration timeout) {
    client_.set_timeout_s(std::max(InSeconds(timeout), 0.001));
    const Instant sent = BootNow();
    const auto response = client_.Call(route, request);
    if (!response.ok()) return response.status();
    lease_ = response->data;
    deadline_ = sent + Duration::Millis(static_cast<int64_t>(lease_.valid_s * 1000));
    renew_at_ = sent + RenewalInterval();
    return absl::OkStatus();
  }

  absl::Status Renew() {
    return Ask(api::kPostLeaseRenew, {lease_.handle},
               std::min(kCallTimeout, KillTime() - BootNow()));
  }

  void Release() {
    client_.set_timeout_s(InSeconds(kCallTimeout));
    const absl::Status status = client_.Call(api::kPostLeaseRelease, {lease_.handle}).status();
    if (status.ok()) return;
    context_.Note(absl::StrCat("The lock was not released, and expires within its TTL: ",
                               std::string(status.message())));
  }

  // If only the voters' replies were lost, each failed renewal has extended the voters' grants.
  // From the deadline on, a release is as safe as an expiry.
  void ReleaseAtDeadline() {
    if (deadline_ - BootNow() > kKillMargin) return;
    while (BootNow() < deadline_) poll(nullptr, 0, 10);
    client_.set_timeout_s(InSeconds(kLateReleaseTimeout));
    client_.Call(api::kPostLeaseRelease, {lease_.handle}).IgnoreError();
  }

  // Returns the exit code if the lease was not acquired.
  std::optional<int> Acquire() {
    const Instant give_up = BootNow() + run_.wait;
    const bool has_wait_limit = run_.wait > Duration() && run_.wait != Duration::Max();
    std::string last_code;
    for (bool is_first = true;; is_first = false) {
      const Duration left = give_up - BootNow();
      const Duration wait = std::clamp(left, Duration(), kWaitPerCall);
      absl::Status status =
          Ask(api::kPostLeaseAcquire, {run_.name, InSeconds(run_.ttl), InSeconds(wait)},
              wait + std::clamp(left, kWaitPerCall, run_.ttl / 2) + kCallTimeout);
      if (status.ok() && BootNow() >= KillTime() - run_.grace - RenewalInterval()) status = Renew();
      const std::string code = ErrorCode(status);
      const bool is_busy = code == "LOCK_HELD" || code == "LOCK_NO_MAJORITY" ||
                           code == "LOCK_LOST" || code == "API_BUSY" || code == "DAEMON_TIMEOUT" ||
                           code == "DAEMON_GONE" ||
                           (code == "DAEMON_UNREACHABLE" && has_wait_limit);
      const bool pauses = !status.ok() && code != "LOCK_HELD";
      if (const int signal = signals_.Take(pauses ? kRetryPause * 4 : Duration())) {
        if (status.ok()) Release();
        return kExitSignalBase + signal;
      }
      if (status.ok()) return std::nullopt;
      // Once it waits, the command also waits through restarts of the daemon and through repairs.
      if (is_first && !is_busy) return context_.Fail(status);
      if (BootNow() >= give_up) return FailWithTryAgain(status);
      if (std::exchange(last_code, code) != code) {
        context_.Note("Waiting: " + std::string(status.message()) + ".");
      }
    }
  }

  Watchdog::ExitStatus Supervise() {
    DetachBackgroundInput();
    signals_.Add({SIGUSR1, SIGUSR2, SIGTSTP});
    Watchdog watchdog(
        run_.command,
        {"SOTTO_LOCK_NAME=" + run_.name, absl::StrCat("SOTTO_LOCK_TOKEN=", lease_.token),
         absl::StrCat("SOTTO_LOCK_GRACE_MS=", run_.grace.millis())},
        run_.grace, KillTime());
    for (;;) {
      if (const auto exit_status = watchdog.Wait(renew_at_, signals_.fd())) return *exit_status;
      if (const int signal = signals_.Take(); signal == SIGTSTP) {
        context_.Note("Not suspended, because the lock would expire. Ctrl-C stops the command.");
      } else if (signal != 0) {
        watchdog.Forward(signal);
      }
      if (const pid_t survivor = watchdog.TakeSurvivor()) {
        context_.err() << "warning: cannot stop " << SurvivorName(survivor)
                       << ". The lock is held until it exits.\n"
                       << std::flush;
      }
      if (BootNow() < renew_at_) continue;
      // The last call is cut short at the kill time. Its timeout must not hide the real cause.
      const absl::Status status = Renew();
      if (renewal_.ok() || ErrorCode(status) != "DAEMON_TIMEOUT") renewal_ = status;
      if (renewal_.ok()) {
        watchdog.SetKillTime(KillTime());
      } else {
        renew_at_ = BootNow() + kRetryPause;
      }
    }
  }

  int Report(const Watchdog::ExitStatus& exit_status) {
    if (exit_status.start_error != 0) {
      context_.Fail(CodedError(absl::StatusCode::kInvalidArgument, "LOCK_COMMAND_FAILED",
                               "cannot run " + ShellQuote(run_.command[0]) + ": " +
                                   std::strerror(exit_status.start_error)));
      return exit_status.start_error == ENOENT ? kExitNotFound : kExitCannotRun;
    }
    if (exit_status.survivor != 0) {
      return context_.Fail(
          CodedError(absl::StatusCode::kInternal, "LOCK_COMMAND_SURVIVES",
                     absl::StrCat("could not stop ", SurvivorName(exit_status.survivor),
                                  ", which may still run when another node gets the lock")));
    }
    if (exit_status.is_expired) {
      return FailWithTryAgain(CodedError(
          absl::StatusCode::kUnavailable, "LOCK_LOST",
          absl::StrCat("the command was stopped, because lock ", run_.name,
                       " was not renewed in time", renewal_.ok() ? "" : ": ", renewal_.message())));
    }
    const int status = exit_status.wait_status;
    return WIFEXITED(status) ? WEXITSTATUS(status) : kExitSignalBase + WTERMSIG(status);
  }

  int FailWithTryAgain(const absl::Status& status) {
    Complaint complaint = ComplaintOf(status);
    complaint.exit = kExitTryAgain;
    return context_.Fail(complaint);
  }

  Context& context_;
  const LockedRun& run_;
  ApiClient client_;
  CaughtSignals signals_;
  api::GrantedLease lease_;
  Instant deadline_;
  Instant renew_at_;
  absl::Status renewal_;  // the last one
};

}  // namespace

int RunLocked(Context& context, const LockedRun& run) {
  if (!Watchdog::CanFindDescendants()) {
    context.Fail(
        CodedError(absl::StatusCode::kFailedPrecondition, "LOCK_COMMAND_FAILED",
                   "cannot supervise a command, because /proc/PID/task/PID/children is missing"));
    return kExitCannotRun;
  }
  absl::StatusOr<ApiClient> client = context.Client();
  if (!client.ok()) return context.Fail(client.status());
  std::optional<LockHolder> holder(std::in_place, context, run, *std::move(client));
  const int exit = holder->Run();
  const bool was_interrupted = holder->was_interrupted();
  holder.reset();
  // A shell stops its script after Ctrl-C only if the program died of SIGINT.
  if (was_interrupted && exit == kExitSignalBase + SIGINT) {
    std::signal(SIGINT, SIG_DFL);
    std::raise(SIGINT);
  }
  return exit;
}

}  // namespace sotto::cli
