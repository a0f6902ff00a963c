#include "cmd/sotto/lock/locked_run.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <optional>
#include <ostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/lock/last_run.h"
#include "cmd/sotto/lock/watchdog.h"
#include "cmd/sotto/output/text.h"
#include "gossip/agent/lease/boot_clock.h"
#include "gossip/base/clock.h"
#include "gossip/base/descriptor.h"
#include "gossip/protocol/lease/values.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"

namespace sotto::cli {
namespace {

constexpr Duration kKillMargin = Duration::Millis(100);  // for the signal to take effect
constexpr Duration kRecordSpreadTime = Duration::Seconds(2);
constexpr int kExitSignalBase = 128;
constexpr int kExitCannotRun = 126;
constexpr int kExitNotFound = 127;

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

class LockHolder {
 public:
  LockHolder(Context& context, const LockedRun& run, ApiClient client)
      : context_(context), run_(run), candidate_(context, run.candidate, std::move(client)) {}

  int Run() {
    const ScheduledRun scheduled{run_.candidate.name, run_.period, run_.command, UnixMillis()};
    // A host that will skip the job must not keep the lock from one that would run it.
    if (const std::optional<RecordedRun> recorded = FindRecord(scheduled)) {
      // One job's arguments can differ between hosts, so print no warning while the lock is held.
      if (recorded->has_other_arguments && !IsSkippedByHold()) ExplainSkip(*recorded);
      return static_cast<int>(run_.exit_if_held);
    }
    if (const std::optional<int> exit = Acquire()) return *exit;
    Instant hold_until = BootNow() + run_.hold_at_least;
    // Another run may have ended meanwhile.
    if (const std::optional<RecordedRun> recorded = FindRecord(scheduled)) {
      candidate_.Release();
      if (recorded->has_other_arguments) ExplainSkip(*recorded);
      return static_cast<int>(run_.exit_if_held);
    }
    context_.Note(absl::StrCat("Acquired lock ", run_.candidate.name, " with token ",
                               candidate_.token(), "."));
    context_.out().flush();
    candidate_.notifier().Enter("holder");
    const Watchdog::ExitStatus exit_status = Supervise();
    const int exit = Report(exit_status);
    if (IsScheduled() && exit == 0 && !exit_status.is_expired) {
      hold_until = std::max(hold_until, Record(scheduled));
    }
    // If the command never started, another host may run it.
    if (exit_status.start_error == 0 && !HoldUntil(hold_until)) return exit;
    if (exit_status.is_orderly) {
      candidate_.Release();
    } else if (exit_status.is_expired && exit_status.survivor == 0 && BootNow() >= KillTime()) {
      candidate_.ReleaseAtDeadline();
    }
    return exit;
  }

  bool was_interrupted() const { return signals_.has_interrupted(); }

 private:
  Instant KillTime() const { return candidate_.deadline() - kKillMargin; }

  bool IsScheduled() const { return run_.period > Duration(); }
  Duration RecordReadTime() const { return IsScheduled() ? run_.candidate.ttl() / 10 : Duration(); }

  std::optional<RecordedRun> FindRecord(const ScheduledRun& scheduled) const {
    if (!IsScheduled()) return std::nullopt;
    return FindRecordedRun(candidate_.client(), scheduled, RecordReadTime());
  }

  bool IsSkippedByHold() { return candidate_.FindConfirmedHolder().has_value(); }

  void ExplainSkip(const RecordedRun& recorded) {
    context_.err() << "warning: skipped, because " << Escape(recorded.member) << " ran "
                   << Escape(ShellQuote(run_.command[0])) << " with other arguments under lock "
                   << run_.candidate.name << " at " << FormatUtc(recorded.began_unix_ms)
                   << ". Different jobs need different locks.\n";
  }

  // Returns how long the lock must be held, so that the next holder sees the record.
  Instant Record(const ScheduledRun& scheduled) {
    const absl::Status status = RecordRun(candidate_.client(), scheduled);
    if (!status.ok()) {
      context_.err() << "warning: a host that starts late may run the command again, because this "
                        "run was not recorded: "
                     << Escape(Describe(status)) << ".\n";
    }
    const bool matters = UnixMillis() - scheduled.began_unix_ms < run_.period.millis() / 2;
    return status.ok() && matters ? BootNow() + kRecordSpreadTime : Instant();
  }

  Duration EarlierRunAge() const {
    if (run_.period == Duration()) return Duration::Max();
    return std::max(run_.period / 2, run_.hold_at_least);
  }

  // Returns the exit code if the lease was not acquired.
  std::optional<int> Acquire() {
    const LockCandidate::Acquisition result =
        candidate_.Acquire({.wait = run_.wait,
                            .needed = RecordReadTime() + kKillMargin + run_.grace +
                                      run_.candidate.ttl() / lease::kRenewalsPerTtl,
                            .confirms_holder = run_.exit_if_held >= 0,
                            .earlier_run_age = EarlierRunAge()});
    if (result.signal != 0) return kExitSignalBase + result.signal;
    if (result.status.ok()) return std::nullopt;
    if (result.is_held_elsewhere) return static_cast<int>(run_.exit_if_held);
    return result.has_timed_out ? FailWithTryAgain(result.status) : context_.Fail(result.status);
  }

  // False if the time was cut short. The lease must then run out, to cover as much of it as it can.
  bool HoldUntil(Instant end) {
    while (BootNow() < end) {
      if (was_told_to_end_ && end <= candidate_.deadline()) return false;
      if (was_told_to_end_ || BootNow() >= KillTime()) {
        context_.err() << "warning: another node may run the command again, because "
                       << (was_told_to_end_ ? "a signal ended the hold early"
                                            : candidate_.DescribeLoss())
                       << ".\n";
        return false;
      }
      TakeSignal(std::min(end, candidate_.NextStep()) - BootNow() + Duration::Millis(1));
      candidate_.RenewIfDue(KillTime());
    }
    return true;
  }

  int TakeSignal(Duration wait = {}) {
    const int signal = signals_.Take(wait);
    if (signal == SIGTERM || signal == SIGINT || signal == SIGQUIT) was_told_to_end_ = true;
    return signal;
  }

  Watchdog::ExitStatus Supervise() {
    DetachBackgroundInput();
    signals_.Add({SIGUSR1, SIGUSR2, SIGTSTP});
    Watchdog watchdog(run_.command,
                      {"SOTTO_LOCK_NAME=" + run_.candidate.name,
                       absl::StrCat("SOTTO_LOCK_TOKEN=", candidate_.token()),
                       absl::StrCat("SOTTO_LOCK_GRACE_MS=", run_.grace.millis())},
                      run_.grace, KillTime(), run_.waits_for_children);
    for (;;) {
      if (const auto exit_status = watchdog.Wait(candidate_.NextStep(), signals_.fd())) {
        return *exit_status;
      }
      if (const int signal = TakeSignal(); signal == SIGTSTP) {
        context_.Note("Not suspended, because the lock would expire. Ctrl-C stops the command.");
      } else if (signal != 0) {
        watchdog.Forward(signal);
      }
      if (const pid_t survivor = watchdog.TakeSurvivor()) {
        context_.err() << "warning: cannot stop " << SurvivorName(survivor)
                       << ". The lock is held until it exits.\n"
                       << std::flush;
      }
      candidate_.RenewIfDue(KillTime());
      watchdog.SetKillTime(KillTime());
      if (candidate_.is_lost() && !std::exchange(has_stopped_, true)) watchdog.Stop();
      if (has_stopped_ || !yield_reason_.empty()) continue;
      yield_reason_ = candidate_.ReasonToYield(KillTime());
      if (!yield_reason_.empty()) watchdog.Stop();
    }
  }

  int Report(const Watchdog::ExitStatus& exit_status) {
    if (exit_status.unfinished[0] != '\0') {
      context_.err() << "warning: stopped processes that outlived the command: "
                     << Escape(exit_status.unfinished.data())
                     << (run_.waits_for_children
                             ? ".\n"
                             : ". Use --wait-for-children to let them finish.\n");
    }
    if (exit_status.start_error != 0) {
      context_.Fail(CodedError(absl::StatusCode::kInvalidArgument, codes::kLockCommandFailed,
                               "cannot run " + ShellQuote(run_.command[0]) + ": " +
                                   std::strerror(exit_status.start_error)));
      return exit_status.start_error == ENOENT ? kExitNotFound : kExitCannotRun;
    }
    if (exit_status.survivor != 0) {
      return context_.Fail(
          CodedError(absl::StatusCode::kInternal, codes::kLockCommandSurvives,
                     absl::StrCat("could not stop ", SurvivorName(exit_status.survivor),
                                  ", which may still run when another node gets the lock")));
    }
    if (exit_status.is_expired) {
      const std::string reason = yield_reason_.empty() ? candidate_.DescribeLoss() : yield_reason_;
      FailWithTryAgain(
          CodedError(absl::StatusCode::kUnavailable,
                     yield_reason_.empty() ? codes::kLockLost : codes::kLockNotEligible,
                     "the command was stopped, because " + reason));
      return static_cast<int>(run_.exit_if_lost);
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
  LockCandidate candidate_;
  CaughtSignals& signals_ = candidate_.signals();
  std::string yield_reason_;
  bool was_told_to_end_ = false;
  bool has_stopped_ = false;  // the command was stopped after LOCK_LOST
};

}  // namespace

int RunLocked(Context& context, const LockedRun& run) {
  if (!Watchdog::CanFindDescendants()) {
    context.Fail(
        CodedError(absl::StatusCode::kFailedPrecondition, codes::kLockCommandFailed,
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
