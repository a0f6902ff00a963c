// A simulated thread: a function with its own stack, which runs until it has to wait.
//
// The linker redirects pthread_mutex_lock here, so a task also waits for a mutex that another
// task holds. Threads: none. Ownership: a task must finish before it is destroyed.
#ifndef SOTTO_TESTS_SIM_AGENT_TASK_H_
#define SOTTO_TESTS_SIM_AGENT_TASK_H_

#include <ucontext.h>

#include <functional>
#include <vector>

namespace sotto::agent_sim {

class Task {
 public:
  explicit Task(std::function<void()> body);
  ~Task();
  Task(const Task&) = delete;
  Task& operator=(const Task&) = delete;

  // Runs the task until it yields or ends. Call it outside of any task.
  void Resume();
  bool is_done() const { return is_done_; }
  bool waits_for_mutex() const { return waits_for_mutex_; }

  static bool IsInside();
  static void Yield(bool for_mutex = false);
  // Code outside of a task calls `pass_time` while it waits for a mutex.
  static void SetIdleWork(std::function<void()> pass_time);

 private:
  static void Enter();

  const std::function<void()> body_;
  std::vector<char> stack_;
  ucontext_t context_{}, caller_{};
  bool is_done_ = false, waits_for_mutex_ = false;
};

}  // namespace sotto::agent_sim

#endif  // SOTTO_TESTS_SIM_AGENT_TASK_H_
