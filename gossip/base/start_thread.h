// Starts threads without exceptions, because the system refuses one at its limit of tasks.
//
// Threads: as plain functions. Errors: UNAVAILABLE PROCESS_START_FAILED.
#ifndef SOTTO_GOSSIP_BASE_START_THREAD_H_
#define SOTTO_GOSSIP_BASE_START_THREAD_H_

#include <system_error>
#include <thread>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "gossip/base/error_details.h"
#include "sotto/error_codes.h"

namespace sotto {

inline absl::Status ThreadLimitError() {
  return AdvisedError(absl::StatusCode::kUnavailable, codes::kProcessStartFailed,
                      "cannot start a thread, because a system limit was reached. Raise the limit "
                      "on processes (TasksMax, pids.max or `ulimit -u`), or free memory");
}

// Returns ThreadLimitError() if a std::thread in `start` could not start. Otherwise it returns the
// status of `start`, if that has one.
template <typename Start>
absl::Status CatchThreadLimit(Start start) {
  try {
    if constexpr (std::is_void_v<decltype(start())>) {
      start();
      return absl::OkStatus();
    } else {
      return start();
    }
  } catch (const std::system_error& error) {
    // A seccomp filter refuses a thread with EPERM.
    if (error.code() != std::errc::resource_unavailable_try_again &&
        error.code() != std::errc::operation_not_permitted) {
      throw;
    }
    return ThreadLimitError();
  }
}

// `thread` must not be joinable. It stays so after an error.
template <typename Work>
absl::Status StartThread(std::thread* thread, Work work) {
  return CatchThreadLimit([&] { *thread = std::thread(std::move(work)); });
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_START_THREAD_H_
