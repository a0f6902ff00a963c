#include "cmd/demo/process.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/poller.h"
#include "gossip/base/subprocess.h"
#include "sotto/coded_error.h"

extern char** environ;

namespace sotto {

namespace {

constexpr std::chrono::milliseconds kReapPoll{5};

absl::Status StartError(std::string_view what, int error) {
  return CodedError(absl::StatusCode::kInternal, codes::kProcessStartFailed,
                    absl::StrCat(std::string(what), ": ", std::strerror(error)));
}

std::vector<std::string> EnvironmentOf(const ChildProcess::Options& options) {
  std::vector<std::string> out;
  for (char** entry = environ; *entry != nullptr; entry++) {
    if (!std::string_view(*entry).starts_with("SOTTO_")) out.emplace_back(*entry);
  }
  for (const auto& [name, value] : options.env) out.push_back(absl::StrCat(name, "=", value));
  return out;
}

}  // namespace

absl::StatusOr<std::unique_ptr<ChildProcess>> ChildProcess::Start(const Options& options) {
  const std::string path = options.output.empty() ? "/dev/null" : options.output;
  const Descriptor in(options.input >= 0 ? fcntl(options.input, F_DUPFD_CLOEXEC, 0)
                                         : open("/dev/null", O_RDONLY | O_CLOEXEC));
  const Descriptor out(open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600));
  if (!in.ok() || !out.ok()) {
    const int error = errno;
    return StartError(absl::StrCat("cannot open ", path), error);
  }
  const StartedSubprocess child = StartSubprocess({
      .argv = options.argv,
      .environment = EnvironmentOf(options),
      .stdin_fd = in.get(),
      .stdout_fd = out.get(),
      .stderr_fd = out.get(),
      // Ctrl-C must reach only the demo, which then stops its children in order.
      .group = SubprocessOptions::Group::kNewGroup,
      .signals = SubprocessOptions::Signals::kResetTermination,
      .dies_with_parent = true,
      .uid = options.uid,
      .net_namespace_fd = options.net_namespace,
      .wait_for_exec = false,
  });
  if (child.error != 0) return StartError("fork", child.error);
  return std::unique_ptr<ChildProcess>(new ChildProcess(child.pid));
}

ChildProcess::~ChildProcess() {
  if (Reap(false)) return;
  kill(pid_, SIGKILL);
  Reap(true);
}

bool ChildProcess::Reap(bool block) {
  if (exit_.has_value()) return true;
  int status = 0;
  pid_t got;
  do {
    got = waitpid(pid_, &status, block ? 0 : WNOHANG);
  } while (got < 0 && errno == EINTR);
  if (got == 0) return false;
  if (got < 0) {
    exit_ = -1;
  } else {
    exit_ = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
  }
  return true;
}

bool ChildProcess::Running() { return !Reap(false); }

void ChildProcess::Signal(int signal) {
  if (!Reap(false)) kill(pid_, signal);
}

std::optional<int> ChildProcess::Wait(std::chrono::milliseconds limit) {
  const Poller poller(limit, kReapPoll);
  while (!Reap(false)) {
    if (!poller.Wait()) return std::nullopt;
  }
  return exit_;
}

FolderGuard::FolderGuard(const std::string& folder) : folder_(folder) {
  Pipe ends;
  if (!ends.Open()) return;
  child_ = fork();
  if (child_ == 0) {
    setsid();
    signal(SIGINT, SIG_IGN);
    signal(SIGTERM, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    const int wait_on = dup2(ends.read.get(), STDIN_FILENO);
    closefrom(3);
    close(STDOUT_FILENO);
    close(STDERR_FILENO);
    char word = 0;
    ssize_t got;
    do {
      got = read(wait_on, &word, 1);
    } while (got < 0 && errno == EINTR);
    if (got == 0) {
      // The daemons die by the kernel's hand at the same moment; they may still be writing.
      std::error_code ignored;
      for (int tries = 0; tries < 20 && std::filesystem::exists(folder_, ignored); tries++) {
        std::filesystem::remove_all(folder_, ignored);
        usleep(100'000);
      }
    }
    _exit(0);
  }
  pipe_ = std::move(ends.write);
}

void FolderGuard::EndChild(char word) {
  if (pipe_.ok()) (void)!write(pipe_.get(), &word, 1);
  pipe_.Reset();
  if (child_ > 0) WaitForSubprocess(child_);
  child_ = -1;
}

void FolderGuard::Release() {
  EndChild('k');
  folder_.clear();
}

FolderGuard::~FolderGuard() {
  EndChild('d');
  std::error_code ignored;
  if (!folder_.empty()) std::filesystem::remove_all(folder_, ignored);
}

}  // namespace sotto
