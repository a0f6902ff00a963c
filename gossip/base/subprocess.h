// Starts another program, without a shell.
//
// Ownership: the caller reaps the child. Descriptors in the options are borrowed.
// Threads: any. Between fork and exec the child allocates nothing, takes no lock and runs no
// signal handler of the parent.
// Errors: errno values, which each caller turns into its own error code.
#ifndef SOTTO_GOSSIP_BASE_SUBPROCESS_H_
#define SOTTO_GOSSIP_BASE_SUBPROCESS_H_

#include <sys/types.h>

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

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

// Raises this process's soft limit of open files towards `wanted`, and returns the new limit.
// Subprocesses keep the original limit, because select() fails on descriptors above 1,023.
size_t RaiseOwnOpenFilesLimit(size_t wanted);
// Undoes that. Call it before an exec that does not go through StartSubprocess.
void RestoreOpenFilesLimit();

// The null-terminated array that exec takes. It points into `texts`.
std::vector<char*> ExecArray(const std::vector<std::string>& texts);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_SUBPROCESS_H_
