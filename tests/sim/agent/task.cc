#include "tests/sim/agent/task.h"

#include <pthread.h>

#include <map>
#include <utility>

#include "absl/base/config.h"
#include "gossip/base/check.h"

#ifdef ABSL_HAVE_ADDRESS_SANITIZER
#include <sanitizer/common_interface_defs.h>
#endif
#ifdef ABSL_HAVE_THREAD_SANITIZER
#include <sanitizer/tsan_interface.h>
#endif

namespace sotto::agent_sim {
namespace {

constexpr size_t kTaskStackBytes = size_t{512} * 1024;

struct TaskState {
  Task* current = nullptr;
  std::vector<std::vector<char>> spare_stacks;
  std::function<void()> pass_time;
  // For the sanitizers.
  const void* main_stack = nullptr;
  size_t main_stack_bytes = 0;
  std::map<const void*, void*> fibers;  // by stack; null is the main one
};

TaskState& Tasks() {
  static TaskState state;
  return state;
}

// `stack` belongs to `to`, and is null for the main stack. The sanitizers must know of each switch.
void SwitchStack(ucontext_t* from, const ucontext_t* to, [[maybe_unused]] const void* stack,
                 [[maybe_unused]] bool is_last) {
#ifdef ABSL_HAVE_ADDRESS_SANITIZER
  void* saved = nullptr;
  __sanitizer_start_switch_fiber(is_last ? nullptr : &saved, stack ? stack : Tasks().main_stack,
                                 stack ? kTaskStackBytes : Tasks().main_stack_bytes);
#endif
#ifdef ABSL_HAVE_THREAD_SANITIZER
  Tasks().fibers.try_emplace(nullptr, __tsan_get_current_fiber());
  void*& fiber = Tasks().fibers[stack];
  if (fiber == nullptr) fiber = __tsan_create_fiber(0);
  __tsan_switch_to_fiber(fiber, 0);
#endif
  swapcontext(from, to);
#ifdef ABSL_HAVE_ADDRESS_SANITIZER
  __sanitizer_finish_switch_fiber(saved, nullptr, nullptr);
#endif
}

}  // namespace

int YieldingLock(pthread_mutex_t* mutex) __asm__("__wrap_pthread_mutex_lock");
int YieldingLock(pthread_mutex_t* mutex) {
  while (pthread_mutex_trylock(mutex) != 0) {
    if (Task::IsInside()) {
      Task::Yield(/*for_mutex=*/true);
    } else {
      Tasks().pass_time();
    }
  }
  return 0;
}

Task::Task(std::function<void()> body) : body_(std::move(body)) {
  std::vector<std::vector<char>>& spare = Tasks().spare_stacks;
  if (spare.empty()) spare.emplace_back(kTaskStackBytes);
  stack_ = std::move(spare.back());
  spare.pop_back();
  getcontext(&context_);
  context_.uc_stack.ss_sp = stack_.data();
  context_.uc_stack.ss_size = stack_.size();
  makecontext(&context_, &Task::Enter, 0);
}

Task::~Task() {
  SOTTO_CHECK(is_done_);
#ifdef ABSL_HAVE_THREAD_SANITIZER
  __tsan_destroy_fiber(std::exchange(Tasks().fibers[stack_.data()], nullptr));
#endif
  Tasks().spare_stacks.push_back(std::move(stack_));
}

void Task::Enter() {
#ifdef ABSL_HAVE_ADDRESS_SANITIZER
  __sanitizer_finish_switch_fiber(nullptr, &Tasks().main_stack, &Tasks().main_stack_bytes);
#endif
  Task& task = *Tasks().current;
  task.body_();
  task.is_done_ = true;
  Yield();
}

void Task::Resume() {
  SOTTO_CHECK(!IsInside() && !is_done_);
  Tasks().current = this;
  SwitchStack(&caller_, &context_, stack_.data(), false);
  Tasks().current = nullptr;
}

bool Task::IsInside() { return Tasks().current != nullptr; }

void Task::Yield(bool for_mutex) {
  Task& task = *Tasks().current;
  task.waits_for_mutex_ = for_mutex;
  SwitchStack(&task.context_, &task.caller_, nullptr, task.is_done_);
}

void Task::SetIdleWork(std::function<void()> pass_time) {
  Tasks().pass_time = std::move(pass_time);
}

}  // namespace sotto::agent_sim
