// Runs the --notify command for each change of state, one at a time and in order.
// Only the destructor waits for a command, so a slow one cannot delay a renewal.
//
// Threads: one. Ownership: it reaps its child. Errors: warnings through the context.
#ifndef SOTTO_CMD_SOTTO_LOCK_NOTIFIER_H_
#define SOTTO_CMD_SOTTO_LOCK_NOTIFIER_H_

#include <sys/types.h>

#include <deque>
#include <string>
#include <utility>

#include "cmd/sotto/context.h"
#include "sotto/time.h"

namespace sotto::cli {

class LockNotifier {
 public:
  // An empty `command` does nothing.
  LockNotifier(Context& context, std::string lock, std::string command)
      : context_(context), lock_(std::move(lock)), command_(std::move(command)) {}
  // Reports "stopped", if any state was reported before.
  ~LockNotifier();
  LockNotifier(const LockNotifier&) = delete;
  LockNotifier& operator=(const LockNotifier&) = delete;

  void Enter(const std::string& state);
  // Call it regularly.
  void Poll();

 private:
  void Start(const std::string& state);
  void Warn(const std::string& problem);

  Context& context_;
  const std::string lock_;
  const std::string command_;
  std::string state_;
  std::deque<std::string> queue_;
  pid_t child_ = -1;
  Instant kill_at_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_NOTIFIER_H_
