#include "cmd/sotto/lock/locked_run.h"

#include <poll.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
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
constexpr Duration kRetryPause = Duration::Millis(50);
constexpr int kExitSignalBase = 128;
constexpr int kExitCannotRun = 126;
constexpr int kExitNotFound = 127;

double InSeconds(Duration time) { return static_cast<double>(time.millis()) / 1000; }

std::string SurvivorName(pid_t pid) {
  return pid > 0 ? absl::StrCat("process ", pid) : "a process";
}

// Receives the signals that ask a program to stop. One that was ignored stays ignored.
class StopSignals {
 public:
  StopSignals() {
    sigset_t set;
    sigemptyset(&set);
    for (const int signal : {SIGTERM, SIGINT, SIGHUP, SIGQUIT}) {
      struct sigaction action {};
      sigaction(signal, nullptr, &action);
      if (action.sa_handler != SIG_IGN) sigaddset(&set, signal);
    }
    fd_ = Descriptor(signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK));
    sigprocmask(SIG_BLOCK, fd_.ok() ? &set : nullptr, &before_);
  }
  ~StopSignals() { sigprocmask(SIG_SETMASK, &before_, nullptr); }
  StopSignals(const StopSignals&) = delete;
  StopSignals& operator=(const StopSignals&) = delete;

  int fd() const { return fd_.get(); }
  // Returns 0 if none arrives in time.
  int Take(Duration wait = {}) const {
    pollfd entry{fd(), POLLIN, 0};
    poll(&entry, 1, static_cast<int>(wait.millis()));
    signalfd_siginfo info{};
    return read(fd(), &info, sizeof info) > 0 ? static_cast<int>(info.ssi_signo) : 0;
  }

 private:
  Descriptor fd_;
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
    if (exit_status.is_orderly) Release();
    return Report(exit_status);
  }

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

  // Returns the exit code if the lease was not acquired.
  std::optional<int> Acquire() {
    const Instant give_up = BootNow() + run_.wait;
    std::string last_code;
    for (bool is_first = true;; is_first = false) {
      const Duration wait = std::clamp(give_up - BootNow(), Duration(), kWaitPerCall);
      absl::Status status =
          Ask(api::kPostLeaseAcquire, {run_.name, InSeconds(run_.ttl), InSeconds(wait)},
              wait + run_.ttl / 2 + kCallTimeout);
      if (status.ok() && BootNow() >= KillTime() - run_.grace - RenewalInterval()) status = Renew();
      const std::string code = ErrorCode(status);
      const bool is_busy = code == "LOCK_HELD" || code == "LOCK_NO_MAJORITY" ||
                           code == "LOCK_LOST" || code == "API_BUSY" || code == "DAEMON_TIMEOUT" ||
                           code == "DAEMON_GONE";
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
    Watchdog watchdog(
        run_.command,
        {"SOTTO_LOCK_NAME=" + run_.name, absl::StrCat("SOTTO_LOCK_TOKEN=", lease_.token),
         absl::StrCat("SOTTO_LOCK_GRACE_MS=", run_.grace.millis())},
        run_.grace, KillTime());
    for (;;) {
      if (const auto exit_status = watchdog.Wait(renew_at_, signals_.fd())) return *exit_status;
      if (const int signal = signals_.Take()) watchdog.Forward(signal);
      if (const pid_t survivor = watchdog.TakeSurvivor()) {
        context_.err() << "warning: cannot stop " << SurvivorName(survivor)
                       << ". The lock is held until it exits.\n"
                       << std::flush;
      }
      if (BootNow() < renew_at_) continue;
      renewal_ = Renew();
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
  const StopSignals signals_;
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
  return LockHolder(context, run, *std::move(client)).Run();
}

}  // namespace sotto::cli
