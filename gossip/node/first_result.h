// The result that a blocking call of a node waits for. It keeps the first one and ignores the rest.
// Unlike std::promise, it wakes the waiter only after the node lock is free.
//
// Ownership: shared. Threads: any thread may set it, and one waits. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_FIRST_RESULT_H_
#define SOTTO_GOSSIP_NODE_FIRST_RESULT_H_

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "gossip/node/after_turn.h"

namespace sotto {

template <typename Result>
class FirstResult : public std::enable_shared_from_this<FirstResult<Result>> {
 public:
  void Set(Result result) {
    {
      const std::lock_guard lock(mutex_);
      if (result_) return;
      result_.emplace(std::move(result));
    }
    AfterTurn::Run([self = this->shared_from_this()] { self->is_set_.notify_one(); });
  }

  // Empty after the timeout.
  std::optional<Result> Take(std::chrono::nanoseconds timeout) {
    std::unique_lock lock(mutex_);
    is_set_.wait_for(lock, timeout, [this] { return result_.has_value(); });
    return std::move(result_);
  }

 private:
  std::mutex mutex_;  // guards result_
  std::condition_variable is_set_;
  std::optional<Result> result_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_FIRST_RESULT_H_
