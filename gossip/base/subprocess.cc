#include "gossip/base/subprocess.h"

#include <fcntl.h>
#include <grp.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdlib>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gossip/base/check.h"
#include "gossip/base/descriptor.h"

namespace sotto {
namespace {

constexpr int kStartFailedExitCode = 127;
// The child's end of the error pipe when all other descriptors are closed.
constexpr int kErrorPipeFd = 3;

std::atomic<rlim_t> original_open_files{0};  // 0: the limit was not raised

rlimit OpenFilesLimits() {
  rlimit files{.rlim_cur = 1024, .rlim_max = 1024};
  getrlimit(RLIMIT_NOFILE, &files);
  return files;
}

void SetSoftOpenFilesLimit(rlim_t wanted) {
  rlimit files = OpenFilesLimits();
  files.rlim_cur = std::min(wanted, files.rlim_max);
  // The system call filter of sottod's unit denies setrlimit, and allows prlimit.
  prlimit(0, RLIMIT_NOFILE, &files, nullptr);
}

// The files to try, in order. execvp is no option: it passes a file of unknown format to a shell.
std::vector<std::string> ProgramCandidates(const SubprocessOptions& options) {
  const std::string& name = options.program.empty() ? options.argv.front() : options.program;
  if (!options.search_path || name.empty() || name.find('/') != std::string::npos) return {name};
  const char* const path = std::getenv("PATH");
  std::vector<std::string> files = absl::StrSplit(path != nullptr ? path : "/bin:/usr/bin", ':');
  for (std::string& file : files) absl::StrAppend(&file, file.empty() ? "" : "/", name);
  return files;
}

// The steps between fork and exec. The constructor runs before fork and does all the allocation.
// A step returns false with errno set.
class ChildSetup {
 public:
  ChildSetup(const SubprocessOptions& options, int error_fd)
      : options_(options),
        files_(ProgramCandidates(options)),
        argv_(ExecArray(options.argv)),
        error_fd_(error_fd) {
    if (options.environment.has_value()) environment_ = ExecArray(*options.environment);
  }

  // All signals are blocked on entry. `parent_mask` is the mask from before that.
  [[noreturn]] void Run(const sigset_t& parent_mask) {
    if (SetGroup() && SetNamespaceAndUser() && TieToParent() && SetDescriptors() &&
        SetDirectory()) {
      RestoreOpenFilesLimit();
      SetSignals(parent_mask);
      Exec();
    }
    const int error = errno;
    if (error_fd_ >= 0) {
      const ssize_t ignored = write(error_fd_, &error, sizeof error);
      static_cast<void>(ignored);
    }
    _exit(kStartFailedExitCode);
  }

 private:
  using Group = SubprocessOptions::Group;
  using Signals = SubprocessOptions::Signals;

  bool SetGroup() const {
    if (options_.group == Group::kNewSession) return setsid() >= 0;
    return options_.group != Group::kNewGroup || setpgid(0, 0) == 0;
  }

  bool SetNamespaceAndUser() const {
    if (options_.net_namespace_fd >= 0 && setns(options_.net_namespace_fd, CLONE_NEWNET) != 0) {
      return false;
    }
    if (!options_.uid.has_value()) return true;
    return setgroups(0, nullptr) == 0 && setgid(*options_.uid) == 0 && setuid(*options_.uid) == 0;
  }

  // Must follow the change of user, which clears the parent-death signal.
  bool TieToParent() const {
    if (!options_.dies_with_parent) return true;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    errno = ESRCH;
    return getppid() == parent_;  // the parent may have died before the prctl
  }

  bool SetDescriptors() {
    std::array<int, 3> standard{options_.stdin_fd, options_.stdout_fd, options_.stderr_fd};
    // A source may itself have one of the target numbers, so copy all sources first.
    if (!CopyAboveTargets(&error_fd_)) return false;
    for (int& fd : standard) {
      if (!CopyAboveTargets(&fd)) return false;
    }
    for (size_t i = 0; i < standard.size(); ++i) {
      if (standard[i] >= 0 && dup2(standard[i], static_cast<int>(i)) < 0) return false;
    }
    if (!options_.close_other_fds) return true;
    int first = kErrorPipeFd;
    if (error_fd_ >= 0) {
      if (dup3(error_fd_, kErrorPipeFd, O_CLOEXEC) < 0) return false;
      error_fd_ = kErrorPipeFd;
      ++first;
    }
    closefrom(first);  // reads /proc/self/fd if the kernel lacks close_range
    return true;
  }

  static bool CopyAboveTargets(int* fd) {
    if (*fd < 0) return true;
    const int copy = fcntl(*fd, F_DUPFD_CLOEXEC, kErrorPipeFd + 1);
    if (copy >= 0) *fd = copy;
    return copy >= 0;
  }

  bool SetDirectory() const {
    return options_.directory.empty() || chdir(options_.directory.c_str()) == 0;
  }

  void SetSignals(sigset_t mask) const {
    for (int number = 1; number < NSIG; ++number) {
      struct sigaction action{};
      if (sigaction(number, nullptr, &action) != 0) continue;
      if (action.sa_handler != SIG_IGN || IsReset(number)) std::signal(number, SIG_DFL);
    }
    if (options_.signals != Signals::kInherit) sigemptyset(&mask);
    sigprocmask(SIG_SETMASK, &mask, nullptr);
  }

  bool IsReset(int number) const {
    if (options_.signals != Signals::kResetTermination) {
      return options_.signals == Signals::kResetAll;
    }
    return number == SIGINT || number == SIGTERM || number == SIGHUP || number == SIGPIPE;
  }

  // Skips the same errors as the search of posix_spawnp.
  void Exec() const {
    bool denied = false;
    for (const std::string& file : files_) {
      execve(file.c_str(), argv_.data(), environment_.empty() ? environ : environment_.data());
      if (errno == EACCES) {
        denied = true;
      } else if (errno != ENOENT && errno != ENOTDIR && errno != ESTALE && errno != ENODEV &&
                 errno != ETIMEDOUT) {
        return;
      }
    }
    if (denied) errno = EACCES;
  }

  const SubprocessOptions& options_;
  const std::vector<std::string> files_;
  const std::vector<char*> argv_;
  std::vector<char*> environment_;  // empty: the parent's
  const pid_t parent_ = getpid();
  int error_fd_;
};

}  // namespace

std::vector<char*> ExecArray(const std::vector<std::string>& texts) {
  std::vector<char*> array;
  array.reserve(texts.size() + 1);
  for (const std::string& text : texts) array.push_back(const_cast<char*>(text.c_str()));
  array.push_back(nullptr);
  return array;
}

StartedSubprocess StartSubprocess(const SubprocessOptions& options) {
  SOTTO_CHECK(!options.argv.empty());
  // The child writes its errno to this pipe. A successful exec closes the pipe.
  Pipe errors;
  if (options.wait_for_exec && !errors.Open()) return {.error = errno};
  ChildSetup setup(options, errors.write.get());

  sigset_t all;
  sigset_t mask;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &mask);
  const pid_t pid = fork();
  if (pid == 0) setup.Run(mask);
  int error = errno;
  pthread_sigmask(SIG_SETMASK, &mask, nullptr);
  if (pid < 0) return {.error = error};
  if (!options.wait_for_exec) return {.pid = pid};

  errors.write.Reset();
  ssize_t got = 0;
  do {
    got = read(errors.read.get(), &error, sizeof error);
  } while (got < 0 && errno == EINTR);
  if (got != sizeof error) return {.pid = pid};
  WaitForSubprocess(pid);
  return {.error = error};
}

int WaitForSubprocess(pid_t pid) {
  int status = 0;
  while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
  }
  return status;
}

size_t RaiseOwnOpenFilesLimit(size_t wanted) {
  if (const rlim_t current = OpenFilesLimits().rlim_cur; current < wanted) {
    if (original_open_files == 0) original_open_files = current;
    SetSoftOpenFilesLimit(wanted);
  }
  return static_cast<size_t>(OpenFilesLimits().rlim_cur);
}

void RestoreOpenFilesLimit() {
  if (const rlim_t original = original_open_files; original != 0) SetSoftOpenFilesLimit(original);
}

}  // namespace sotto
