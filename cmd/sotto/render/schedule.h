// Decides when `sotto render` acts: after a burst of changes, and again after a failure.
//
// Threads: one at a time. It reads no clock. Errors: none.
#ifndef SOTTO_CMD_SOTTO_RENDER_SCHEDULE_H_
#define SOTTO_CMD_SOTTO_RENDER_SCHEDULE_H_

#include <algorithm>
#include <chrono>
#include <optional>

namespace sotto::cli {

class RenderSchedule {
 public:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr std::chrono::milliseconds kQuiet{200};
  static constexpr std::chrono::milliseconds kDelayMax{2000};
  static constexpr std::chrono::milliseconds kFirstRetry{1000};
  static constexpr std::chrono::milliseconds kRetryMax{30'000};

  RenderSchedule() = default;
  RenderSchedule(std::chrono::milliseconds quiet, std::chrono::milliseconds delay_max)
      : quiet_(quiet), delay_max_(delay_max) {}

  void OnChange(Time now) {
    if (!first_change_) first_change_ = now;
    due_ = std::min(now + quiet_, *first_change_ + delay_max_);
  }

  bool IsDue(Time now) const { return due_ && now >= *due_; }

  void OnSuccess() { *this = RenderSchedule(quiet_, delay_max_); }

  void OnFailure(Time now) {
    first_change_.reset();
    due_ = now + retry_;
    retry_ = std::min(2 * retry_, kRetryMax);
  }

 private:
  std::chrono::milliseconds quiet_ = kQuiet;
  std::chrono::milliseconds delay_max_ = kDelayMax;
  std::optional<Time> first_change_;
  std::optional<Time> due_;
  std::chrono::milliseconds retry_ = kFirstRetry;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_SCHEDULE_H_
