// Runs a command under a deadline that the caller keeps extending.
//
// A separate process, the watchdog, starts the command in a new process group. It sends the command
// and all its descendants SIGTERM one grace period before the kill time, and SIGKILL at that time.
// It does so even if the caller has died or is frozen. If the watchdog dies or is frozen, the
// caller sends SIGKILL.
// Children that outlive the command get one grace period to finish, or unlimited time on request.
//
// Threads: one. Start forks, so the caller must block the signals that the watchdog has to survive.
// Ownership: the destructor reaps the watchdog. Errors: errno values in ExitStatus.
#ifndef SOTTO_CMD_SOTTO_LOCK_WATCHDOG_H_
#define SOTTO_CMD_SOTTO_LOCK_WATCHDOG_H_

#include <sys/types.h>

#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/base/descriptor.h"
#include "sotto/time.h"

namespace sotto::cli {

std::vector<pid_t> ChildrenOf(pid_t parent);

// Kills and reaps `group` (-1: none) and all descendants of this process, which must be a
// subreaper. It skips the children in `spared`. Returns 0, or a survivor as in ExitStatus.
pid_t KillDescendants(pid_t group, std::vector<pid_t> spared);

class Watchdog {
 public:
  struct ExitStatus {
    int start_error = 0;  // not 0: the command never ran
    int wait_status = 0;
    pid_t survivor = 0;       // not 0: this process could not be stopped; -1: its ID is unknown
    bool is_expired = false;  // the command was stopped because of its deadline
    // The command exited, or died of a signal that asked it to stop, and left no process that had
    // to be killed. Otherwise its effects may last, so the lease must run out.
    bool is_orderly = false;
    // The processes that outlived the command and were stopped, such as "gzip (4711)".
    std::array<char, 1024> unfinished{};
  };

  // Whether /proc lists the children of a process. Without that, descendants cannot be stopped.
  static bool CanFindDescendants();

  // `variables` are added to the command's environment, as NAME=value. Times are of BootNow().
  Watchdog(const std::vector<std::string>& argv, const std::vector<std::string>& variables,
           Duration grace, Instant kill_at, bool waits_for_children);
  ~Watchdog();
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;

  void SetKillTime(Instant kill_at);
  void Forward(int signal);
  // Sends SIGTERM now, and SIGKILL after the grace period.
  void Stop();
  // Waits until all processes have ended, `other_fd` is readable, or `until` has come.
  std::optional<ExitStatus> Wait(Instant until, int other_fd);
  // Returns, once, a process that SIGKILL has not stopped. Otherwise 0. The watchdog waits for that
  // process for as long as the caller extends the kill time.
  pid_t TakeSurvivor() { return std::exchange(survivor_, 0); }

 private:
  std::optional<ExitStatus> ReadReports();
  ExitStatus KillAll(ExitStatus exit_status);

  Descriptor socket_;
  pid_t watchdog_ = -1;
  pid_t group_ = -1;
  pid_t survivor_ = 0;
  Instant kill_at_;
  int start_error_ = 0;
  std::vector<pid_t> earlier_children_;  // of the caller; they are not the command's
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_WATCHDOG_H_
