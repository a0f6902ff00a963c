// Starts another program, without a shell.
//
// Ownership: the caller reaps the child, unless a ChildProcess owns it. Descriptors in the options
// are borrowed.
// Threads: any. Between fork and exec the child allocates nothing, takes no lock and runs no
// signal handler of the parent.
// Errors: the functions return errno values, which each caller turns into its own error code.
#ifndef SOTTO_GOSSIP_BASE_SUBPROCESS_H_
#define SOTTO_GOSSIP_BASE_SUBPROCESS_H_

#include <sys/types.h>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace sotto {

// By default, the child inherits what it would inherit from posix_spawn.
struct SubprocessOptions {
  enum class Group { kInherit, kNewGroup, kNewSession };
  // Both resets also unblock all signals.
  enum class Signals {
    kInherit,           // ignored signals stay ignored, and blocked signals stay blocked
    kResetTermination,  // SIGINT, SIGTERM, SIGHUP and SIGPIPE get their default action
    kResetAll,          // all signals get their default action
  };

  std::vector<std::string> argv;  // must not be empty
  std::string program;            // the file to execute; empty: argv[0]
  bool search_path = false;       // look for a name without a slash in the parent's PATH
  std::optional<std::vector<std::string>> environment;  // NAME=value; unset: the parent's
  std::string directory;                                // empty: the parent's

  // -1: the parent's.
  int stdin_fd = -1;
  int stdout_fd = -1;
  int stderr_fd = -1;
  bool close_other_fds = false;

  Group group = Group::kInherit;
  Signals signals = Signals::kInherit;
  // The kernel sends SIGKILL to the child when the thread that started it ends.
  bool dies_with_parent = false;

  // These two need root.
  std::optional<uid_t> uid;  // also the group id; the child has no supplementary groups
  int net_namespace_fd = -1;

  // False: return right after fork. A later failure then shows as exit code 127.
  bool wait_for_exec = true;
};

struct StartedSubprocess {
  pid_t pid = -1;
  int error = 0;  // an errno value; if it is not 0, there is no child to reap
};

[[nodiscard]] StartedSubprocess StartSubprocess(const SubprocessOptions& options);

// Blocks until the child has ended, and reaps it. Returns the status of waitpid, or 0 if `pid` is
// not a child that can be reaped.
int WaitForSubprocess(pid_t pid);

// An exit code as a shell reports it: 128 plus the signal's number if a signal ended the child.
int ShellExitCode(int wait_status);

// A child in its own process group, for the demo and for tests. Unlike the functions above, it
// reaps the child itself, and the destructor kills it (SIGKILL). So does the kernel when the thread
// that started it ends, so start children from the main thread. Threads: one at a time.
class ChildProcess {
 public:
  struct Options {
    std::vector<std::string> argv;  // argv[0] is the path of the program
    // Added to our environment, from which every SOTTO_ variable is taken away.
    std::vector<std::pair<std::string, std::string>> env;
    std::string output;        // standard output and error are appended to this file (0600)
    std::optional<uid_t> uid;  // run as this user and group (needs root)
    int net_namespace = -1;    // an open network namespace to run in (needs root); borrowed
    int input = -1;            // borrowed: its standard input; nothing to read by default
  };

  // INTERNAL PROCESS_START_FAILED. A program that cannot be executed shows as exit code 127.
  static absl::StatusOr<std::unique_ptr<ChildProcess>> Start(const Options& options);
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  pid_t pid() const { return pid_; }
  bool Running();
  // Nothing if it has ended.
  void Signal(int signal);
  // Its exit code, or 128 + the signal that ended it; nothing if it still runs after `limit`.
  std::optional<int> Wait(std::chrono::milliseconds limit);

 private:
  explicit ChildProcess(pid_t pid) : pid_(pid) {}
  bool Reap();

  pid_t pid_;
  std::optional<int> exit_;
};

// Raises this process's soft limit of open files towards `wanted`, and returns the new limit.
// Subprocesses keep the original limit, because select() fails on descriptors above 1,023.
size_t RaiseOwnOpenFilesLimit(size_t wanted);
// Undoes that. Call it before an exec that does not go through StartSubprocess.
void RestoreOpenFilesLimit();

// The null-terminated array that exec takes. It points into `texts`.
std::vector<char*> ExecArray(const std::vector<std::string>& texts);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_SUBPROCESS_H_
