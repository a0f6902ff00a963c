#include "cmd/sottod/handlers/handler_process.h"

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

#include "absl/strings/str_cat.h"
#include "gossip/base/check.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/subprocess.h"

namespace sotto {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr size_t kErrorTextBytesMax = 1024;
// A program that has ended may have left its pipes to others of its group, which are being killed.
constexpr milliseconds kDrainMax{200};

class Run {
 public:
  Run(const ProgramRun& run, const StopSignal& stop) : run_(run), stop_(stop) {}

  ProgramResult Do() {
    if (const int error = Start(); error != 0) {
      result_.status = CodedError(
          absl::StatusCode::kUnavailable, codes::kHandlerNotStarted,
          absl::StrCat(run_.argv.front(), ": cannot start the handler: ", std::strerror(error)));
      return std::move(result_);
    }
    const Clock::time_point limit = Clock::now() + run_.timeout;
    Watch(limit);
    if (!ended_) EndGroup();
    // Nobody of the group outlives the program: it is a zombie still, so its number is its own.
    kill(-pid_, SIGKILL);
    Drain();
    Judge(WaitForSubprocess(pid_));
    return std::move(result_);
  }

 private:
  // 0, or the error.
  int Start() {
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
    pid_ = child.pid;
    pidfd_ = Descriptor(static_cast<int>(syscall(SYS_pidfd_open, pid_, 0)));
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
        if (why_.ok()) {
          why_ = CodedError(absl::StatusCode::kDeadlineExceeded, codes::kHandlerTimeout,
                            absl::StrCat(run_.argv.front(), ": the handler timed out after ",
                                         run_.timeout.count(), " ms"));
        }
        return;
      }
      Poll(left);
      if (!why_.ok() && !ending_) return;
    }
  }

  void Poll(milliseconds patience) {
    if (in_.ok() && written_ == run_.input.size()) in_.Reset();
    std::array<pollfd, 5> fds{pollfd{pidfd_.get(), POLLIN, 0}, pollfd{out_.get(), POLLIN, 0},
                              pollfd{err_.get(), POLLIN, 0}, pollfd{in_.get(), POLLOUT, 0},
                              pollfd{ending_ ? -1 : stop_.fd(), POLLIN, 0}};
    const auto wait = std::min<int64_t>(patience.count(), pidfd_.ok() ? 60'000 : 20);
    if (poll(fds.data(), fds.size(), static_cast<int>(wait)) < 0) return;
    if (fds[3].revents != 0) Feed();
    if (fds[1].revents != 0) ReadOutput();
    if (fds[2].revents != 0) ReadErrors();
    ended_ = pidfd_.ok() ? (fds[0].revents & POLLIN) != 0 : HasExited();
    if (fds[4].revents != 0 && why_.ok()) {
      why_ = CodedError(absl::StatusCode::kCancelled, codes::kHandlerStopped,
                        absl::StrCat(run_.argv.front(),
                                     ": the handler was stopped because sottod is shutting down or "
                                     "the handler was removed from the configuration"));
    }
  }

  // For kernels before Linux 5.3, which have no pidfd. It does not reap the process.
  bool HasExited() const {
    siginfo_t info{};
    return waitid(P_PID, static_cast<id_t>(pid_), &info, WEXITED | WNOHANG | WNOWAIT) != 0 ||
           info.si_pid != 0;
  }

  void Feed() {
    const std::string_view rest = std::string_view(run_.input).substr(written_);
    const ssize_t n = write(in_.get(), rest.data(), rest.size());
    if (n > 0) {
      written_ += static_cast<size_t>(n);
    } else if (errno != EAGAIN && errno != EINTR) {
      in_.Reset();  // it does not want its input, which is its own affair
    }
  }

  void ReadOutput() {
    std::array<char, 4096> buffer;
    const ssize_t n = read(out_.get(), buffer.data(), buffer.size());
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) return out_.Reset();
    if (n < 0 || run_.output_bytes_max == 0) return;
    if (run_.truncates_output) {
      const size_t room = run_.output_bytes_max - result_.output.size();
      result_.output.append(buffer.data(), std::min(room, static_cast<size_t>(n)));
      return;
    }
    if (result_.output.size() + static_cast<size_t>(n) > run_.output_bytes_max) {
      if (why_.ok()) {
        why_ =
            CodedError(absl::StatusCode::kResourceExhausted, codes::kHandlerOutputTooLong,
                       absl::StrCat(run_.argv.front(), ": the handler wrote more than ",
                                    run_.output_bytes_max, " bytes; its response was discarded"));
      }
      return;
    }
    result_.output.append(buffer.data(), static_cast<size_t>(n));
  }

  void ReadErrors() {
    std::array<char, 4096> buffer;
    const ssize_t n = read(err_.get(), buffer.data(), buffer.size());
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) return err_.Reset();
    if (n < 0) return;
    std::string& text = result_.error_text;
    text.append(buffer.data(), static_cast<size_t>(n));
    if (text.size() > kErrorTextBytesMax) text.erase(0, text.size() - kErrorTextBytesMax);
  }

  // SIGTERM, and SIGKILL for whoever does not heed it.
  void EndGroup() {
    ending_ = true;
    kill(-pid_, SIGTERM);
    Watch(Clock::now() + run_.grace);
    if (ended_) return;
    kill(-pid_, SIGKILL);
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

  void Judge(int status) {
    if (!why_.ok()) {
      result_.status = why_;
    } else if (WIFSIGNALED(status)) {
      result_.status =
          CodedError(absl::StatusCode::kInternal, codes::kHandlerFailed,
                     absl::StrCat(run_.argv.front(), ": killed by signal ", WTERMSIG(status)));
    } else if (WEXITSTATUS(status) != 0) {
      result_.status =
          CodedError(absl::StatusCode::kInternal, codes::kHandlerFailed,
                     absl::StrCat(run_.argv.front(), ": exit code ", WEXITSTATUS(status)));
    }
    if (!result_.status.ok() && !run_.truncates_output) result_.output.clear();
  }

  const ProgramRun& run_;
  const StopSignal& stop_;
  ProgramResult result_;
  absl::Status why_;  // what we ended it for
  pid_t pid_ = -1;
  Descriptor pidfd_, in_, out_, err_;
  size_t written_ = 0;
  bool ended_ = false;
  bool ending_ = false;
};

}  // namespace

StopSignal::StopSignal() : fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) { SOTTO_CHECK(fd_.ok()); }

void StopSignal::Stop() {
  const uint64_t one = 1;
  const ssize_t ignored = write(fd_.get(), &one, sizeof one);
  static_cast<void>(ignored);
}

ProgramResult RunProgram(const ProgramRun& run, const StopSignal& stop) {
  return Run(run, stop).Do();
}

}  // namespace sotto
