// Postpones work until the current handler of a node has released the node lock. A thread that is
// woken under the lock often needs it next, and then goes back to sleep.
//
// Ownership: the work must own what it uses, because the node can be destroyed before it runs.
// Threads: any; the work runs on the calling thread, in order. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_AFTER_TURN_H_
#define SOTTO_GOSSIP_NODE_AFTER_TURN_H_

#include <functional>
#include <utility>
#include <vector>

namespace sotto {

// Create it before taking the lock. Only a thread's outermost object runs the work.
class AfterTurn {
 public:
  AfterTurn() {
    if (outermost_ == nullptr) outermost_ = this;
  }
  ~AfterTurn() noexcept(false) {
    if (outermost_ != this) return;
    outermost_ = nullptr;
    for (const std::function<void()>& work : postponed_) work();
  }
  AfterTurn(const AfterTurn&) = delete;
  AfterTurn& operator=(const AfterTurn&) = delete;

  // Outside a handler, it runs `work` at once.
  static void Run(std::function<void()> work) {
    if (outermost_ == nullptr) return work();
    outermost_->postponed_.push_back(std::move(work));
  }

 private:
  static inline thread_local AfterTurn* outermost_ = nullptr;
  std::vector<std::function<void()>> postponed_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_AFTER_TURN_H_
