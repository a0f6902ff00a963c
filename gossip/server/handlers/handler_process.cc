#include "gossip/server/handlers/handler_process.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <optional>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/error_details.h"
#include "gossip/base/no_sigpipe.h"
#include "gossip/base/subprocess.h"
#include "gossip/server/config/handlers.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr size_t kErrorTextBytesMax = 1024;
// A program that has ended may have left its pipes to others of its group, which are being killed.
constexpr milliseconds kDrainMax{200};

// A child that leads a process group. An embedding program may reap it at any time, after which its
// process id can be reused. So the id is used only on older kernels, and only after a check.
class GroupLeader {
 public:
  GroupLeader() = default;
  explicit GroupLeader(pid_t pid)
      : pid_(pid), pidfd_(static_cast<int>(syscall(SYS_pidfd_open, pid, 0))) {
    if (!Peek()) pidfd_.Reset();
  }

  // Readable once the child has exited. Negative before Linux 5.3, or if it was reaped at once.
  int fd() const { return pidfd_.get(); }

  bool HasExited() {
    const std::optional<siginfo_t> info = Peek();
    return !info || info->si_pid != 0;
  }

  void SignalGroup(int number) {
    constexpr unsigned kToGroup = 4;  // PIDFD_SIGNAL_PROCESS_GROUP, from Linux 6.9
    if (pidfd_.ok() && syscall(SYS_pidfd_send_signal, fd(), number, nullptr, kToGroup) == 0) return;
    if (Peek()) kill(-pid_, number);
  }

  // Empty if the exit status is lost.
  std::optional<siginfo_t> Reap() { return Wait(WEXITED); }

 private:
  std::optional<siginfo_t> Peek() { return Wait(WEXITED | WNOHANG | WNOWAIT); }

  std::optional<siginfo_t> Wait(int options) {
    constexpr auto kByPidfd = static_cast<idtype_t>(3);  // P_PIDFD, from Linux 5.4
    while (!is_lost_) {
      siginfo_t info{};
      if (pidfd_.ok() && waitid(kByPidfd, static_cast<id_t>(fd()), &info, options) == 0)
        return info;
      const bool needs_pid = !pidfd_.ok() || errno == EINVAL;
      if (needs_pid && waitid(P_PID, static_cast<id_t>(pid_), &info, options) == 0) return info;
      is_lost_ = errno != EINTR;
    }
    return std::nullopt;
  }

  pid_t pid_ = -1;
  Descriptor pidfd_;
  bool is_lost_ = false;
};

class Run {
 public:
  Run(const ProgramRun& run, const StopSignal& stop) : run_(run), stop_(stop) {}

  ProgramResult Do() {
    if (const int error = Start(); error != 0) {
      result_.status = Error(absl::StatusCode::kUnavailable, codes::kHandlerNotStarted,
                             absl::StrCat("cannot start the handler: ", std::strerror(error)));
      return std::move(result_);
    }
    const Clock::time_point limit = Clock::now() + run_.timeout;
    Watch(limit);
    if (!ended_) EndGroup();
    // No process of the group outlives the program.
    child_.SignalGroup(SIGKILL);
    Drain();
    result_.status = Judge(child_.Reap());
    if (!result_.status.ok() && !run_.truncates_output) result_.output.clear();
    return std::move(result_);
  }

 private:
  // 0, or the error.
  int Start() {
    if (!stop_.ok()) return EMFILE;
    Pipe in, out, err;
    if (!in.Open() || !out.Open() || !err.Open()) return errno;
    std::vector<std::string> environment;
    environment.reserve(run_.environment.size());
    for (const auto& [name, value] : run_.environment) {
      environment.push_back(absl::StrCat(name, "=", value));
    }
    const StartedSubprocess child = StartSubprocess({
        .argv = run_.argv,
        .program = run_.program,
        .environment = std::move(environment),
        .directory = "/",
        .stdin_fd = in.read.get(),
        .stdout_fd = out.write.get(),
        .stderr_fd = err.write.get(),
        .close_other_fds = true,
        .group = SubprocessOptions::Group::kNewGroup,
        // The daemon ignores SIGPIPE; a program must not inherit that.
        .signals = SubprocessOptions::Signals::kResetAll,
        .dies_with_parent = true,
    });
    if (child.error != 0) return child.error;
    child_ = GroupLeader(child.pid);
    in_ = std::move(in.write);
    out_ = std::move(out.read);
    err_ = std::move(err.read);
    for (const Descriptor* fd : {&in_, &out_, &err_}) fcntl(fd->get(), F_SETFL, O_NONBLOCK);
    return 0;
  }

  // Feeds and reads until the program has ended, `until`, a stop, or too much output.
  void Watch(Clock::time_point until) {
    while (!ended_) {
      const auto left = std::chrono::ceil<milliseconds>(until - Clock::now());
      if (left.count() <= 0) {
        why_.Update(
            Error(absl::StatusCode::kDeadlineExceeded, codes::kHandlerTimeout,
                  absl::StrCat("the handler timed out after ", run_.timeout.count(), " ms")));
        return;
      }
      Poll(left);
      if (!why_.ok() && !ending_) return;
    }
  }

  void Poll(milliseconds patience) {
    if (in_.ok() && written_ == run_.input.size()) in_.Reset();
    std::array<pollfd, 5> fds{pollfd{child_.fd(), POLLIN, 0}, pollfd{out_.get(), POLLIN, 0},
                              pollfd{err_.get(), POLLIN, 0}, pollfd{in_.get(), POLLOUT, 0},
                              pollfd{ending_ ? -1 : stop_.fd(), POLLIN, 0}};
    const auto wait = std::min<int64_t>(patience.count(), child_.fd() >= 0 ? 60'000 : 20);
    if (poll(fds.data(), fds.size(), static_cast<int>(wait)) < 0) return;
    if (fds[3].revents != 0) Feed();
    if (fds[1].revents != 0) ReadOutput();
    if (fds[2].revents != 0) ReadErrors();
    ended_ = child_.fd() >= 0 ? (fds[0].revents & POLLIN) != 0 : child_.HasExited();
    if (fds[4].revents != 0 && why_.ok()) {
      why_ = Error(absl::StatusCode::kCancelled, codes::kHandlerStopped,
                   "the handler was stopped because the node is shutting down, or a reload changed "
                   "or removed the handler");
    }
  }

  void Feed() {
    const NoSigpipe no_sigpipe;
    const std::string_view rest = std::string_view(run_.input).substr(written_);
    const ssize_t n = write(in_.get(), rest.data(), rest.size());
    if (n > 0) {
      written_ += static_cast<size_t>(n);
    } else if (errno != EAGAIN && errno != EINTR) {
      in_.Reset();  // it does not want its input, which is its own affair
    }
  }

  // Returns what is available, and closes the pipe at its end or after an error.
  static std::string ReadSome(Descriptor& pipe) {
    std::array<char, 4096> buffer;
    const ssize_t n = read(pipe.get(), buffer.data(), buffer.size());
    if (n > 0) return {buffer.data(), static_cast<size_t>(n)};
    if (n == 0 || (errno != EAGAIN && errno != EINTR)) pipe.Reset();
    return "";
  }

  void ReadOutput() {
    const std::string bytes = ReadSome(out_);
    const size_t room = run_.output_bytes_max - result_.output.size();
    if (bytes.size() <= room || run_.truncates_output) {
      result_.output.append(bytes, 0, room);
    } else if (run_.output_bytes_max > 0) {
      why_.Update(Error(absl::StatusCode::kResourceExhausted, codes::kHandlerOutputTooLong,
                        absl::StrCat("the handler wrote more than ", run_.output_bytes_max,
                                     " bytes; its response was discarded")));
    }
  }

  void ReadErrors() {
    std::string& text = result_.error_text;
    text += ReadSome(err_);
    if (text.size() > kErrorTextBytesMax) text.erase(0, text.size() - kErrorTextBytesMax);
  }

  // SIGTERM, and SIGKILL for whoever does not heed it.
  void EndGroup() {
    ending_ = true;
    child_.SignalGroup(SIGTERM);
    Watch(Clock::now() + run_.grace);
    if (ended_) return;
    child_.SignalGroup(SIGKILL);
    Watch(Clock::now() + std::chrono::hours(1));  // SIGKILL cannot be refused
  }

  void Drain() {
    const Clock::time_point until = Clock::now() + kDrainMax;
    while (out_.ok() || err_.ok()) {
      const auto left = std::chrono::ceil<milliseconds>(until - Clock::now());
      if (left.count() <= 0) return;
      std::array<pollfd, 2> fds{pollfd{out_.get(), POLLIN, 0}, pollfd{err_.get(), POLLIN, 0}};
      if (poll(fds.data(), fds.size(), static_cast<int>(left.count())) <= 0) continue;
      if (fds[0].revents != 0) ReadOutput();
      if (fds[1].revents != 0) ReadErrors();
    }
  }

  absl::Status Judge(const std::optional<siginfo_t>& end) const {
    const auto failure = [this](const std::string& text) {
      return Error(absl::StatusCode::kInternal, codes::kHandlerFailed, text);
    };
    if (!why_.ok()) return why_;
    if (!end) {
      return failure(
          "the exit status is lost, because this process ignores SIGCHLD "
          "or reaps all children. It must wait only for its own children");
    }
    if (end->si_code != CLD_EXITED) {
      return failure(absl::StrCat("killed by signal ", end->si_status));
    }
    if (end->si_status != 0) return failure(absl::StrCat("exit code ", end->si_status));
    return absl::OkStatus();
  }

  absl::Status Error(absl::StatusCode kind, const char* code, const std::string& text) const {
    return CodedError(kind, code, run_.argv.front() + ": " + text);
  }

  const ProgramRun& run_;
  const StopSignal& stop_;
  ProgramResult result_;
  absl::Status why_;  // what we ended it for
  GroupLeader child_;
  Descriptor in_, out_, err_;
  size_t written_ = 0;
  bool ended_ = false;
  bool ending_ = false;
};

}  // namespace

void StopSignal::Open() {
  if (!ok()) fd_ = Descriptor(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
}

void StopSignal::Stop() {
  const uint64_t one = 1;
  const ssize_t ignored = write(fd_.get(), &one, sizeof one);
  static_cast<void>(ignored);
}

ProgramResult RunProgram(const ProgramRun& run, const StopSignal& stop) {
  ProgramResult result = Run(run, stop).Do();
  const std::string code = ErrorCode(result.status);
  if (code != codes::kHandlerNotStarted && code != codes::kHandlerFailed) return result;
  const absl::Status script =
      CheckScriptStart(run.program.empty() ? run.argv.front() : run.program);
  if (script.ok()) return result;
  // With `#!/usr/bin/env NAME`, a script that has CRLF line ends starts, and then fails.
  result.status = code == codes::kHandlerNotStarted
                      ? script
                      : AdvisedError(result.status.code(), code,
                                     absl::StrCat(result.status.message(), "; ", script.message()));
  return result;
}

}  // namespace sotto
