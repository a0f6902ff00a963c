// Paces a retry loop, reports why it waits, and ends it after --timeout.
//
// Threads: none. Ownership: the context outlives it.
#ifndef SOTTO_CMD_SOTTO_CONTAINER_RETRY_LOG_H_
#define SOTTO_CMD_SOTTO_CONTAINER_RETRY_LOG_H_

#include <algorithm>
#include <chrono>
#include <string>

#include "absl/status/status.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/output/text.h"
#include "gossip/base/error_advice.h"
#include "sotto/coded_error.h"

namespace sotto::cli {

class RetryLog {
 public:
  explicit RetryLog(Context& context) : context_(context) {}

  // Prints a new error code at once, and the same one every 30 s. Returns the pause before the next
  // attempt. After --timeout, it returns `failure` as DEADLINE_EXCEEDED.
  absl::StatusOr<std::chrono::milliseconds> Failed(const absl::Status& failure) {
    const Clock::time_point now = Clock::now();
    const std::string code = ErrorCode(failure), message(failure.message());
    const double timeout_s = context_.flags().timeout_s;
    if (timeout_s > 0 && std::chrono::duration<double>(now - start_).count() >= timeout_s) {
      return WithAdvice(CodedError(absl::StatusCode::kDeadlineExceeded, code, message),
                        AttachedAdvice(failure));
    }
    if (code != last_code_ || now - last_printed_ >= kRepeatAfter) {
      context_.Note(Escape("Waiting: " + message + ". See `sotto explain " + code + "`."));
      last_code_ = code;
      last_printed_ = now;
    }
    pause_ = std::min(pause_ * 2, kPauseMax);
    return pause_;
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::seconds kRepeatAfter{30};
  static constexpr std::chrono::milliseconds kPauseMax{2'000};

  Context& context_;
  const Clock::time_point start_ = Clock::now();
  Clock::time_point last_printed_;
  std::string last_code_;
  std::chrono::milliseconds pause_{100};
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_CONTAINER_RETRY_LOG_H_
