// Ends the process at a deadline, whatever hangs by then: a disk, a database, a program.
//
// Threads: safe. One of its own from the first Arm on.
#ifndef SOTTO_CMD_SOTTOD_END_GUARD_H_
#define SOTTO_CMD_SOTTOD_END_GUARD_H_

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

namespace sotto {

class EndGuard {
 public:
  // `last_words` is called before the end, and must not block for long.
  explicit EndGuard(std::function<void()> last_words);
  // All has gone well.
  ~EndGuard();
  EndGuard(const EndGuard&) = delete;
  EndGuard& operator=(const EndGuard&) = delete;

  // From now on the process ends with `exit_code` in `limit`. The last call counts.
  void Arm(std::chrono::milliseconds limit, int exit_code);

 private:
  void Run();

  const std::function<void()> last_words_;
  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::chrono::steady_clock::time_point deadline_;
  int exit_code_ = 0;
  bool disarmed_ = false;
  std::thread thread_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_END_GUARD_H_
