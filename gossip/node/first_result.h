// The result that a blocking call of a node waits for. It keeps the first one and ignores the rest.
// It uses a futex directly, because std::promise makes a second system call for each result.
//
// Ownership: shared. Threads: any thread may set it, and one waits. Errors: none.
#ifndef SOTTO_GOSSIP_NODE_FIRST_RESULT_H_
#define SOTTO_GOSSIP_NODE_FIRST_RESULT_H_

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <ctime>
#include <memory>
#include <optional>
#include <utility>

#include "gossip/node/after_turn.h"

namespace sotto {

template <typename Result>
class FirstResult : public std::enable_shared_from_this<FirstResult<Result>> {
 public:
  void Set(Result result) {
    if (is_claimed_.exchange(true)) return;
    result_.emplace(std::move(result));
    is_ready_ = 1;
    AfterTurn::Run([self = this->shared_from_this()] {
      syscall(SYS_futex, &self->is_ready_, FUTEX_WAKE_PRIVATE, 1, nullptr, nullptr, 0);
    });
  }

  // Empty after the timeout.
  std::optional<Result> Take(std::chrono::nanoseconds timeout) {
    const auto end = std::chrono::steady_clock::now() + timeout;
    while (is_ready_ == 0) {
      if (timeout.count() <= 0) return std::nullopt;
      const timespec wait{timeout.count() / 1'000'000'000, timeout.count() % 1'000'000'000};
      syscall(SYS_futex, &is_ready_, FUTEX_WAIT_PRIVATE, 0, &wait, nullptr, 0);
      timeout = end - std::chrono::steady_clock::now();
    }
    return std::move(result_);
  }

 private:
  std::atomic<bool> is_claimed_{false};
  std::optional<Result> result_;
  std::atomic<uint32_t> is_ready_{0};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_FIRST_RESULT_H_
