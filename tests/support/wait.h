// Waits in real time for a condition.
#ifndef SOTTO_TESTS_SUPPORT_WAIT_H_
#define SOTTO_TESTS_SUPPORT_WAIT_H_

#include <algorithm>
#include <chrono>
#include <functional>
#include <thread>

namespace sotto {

// Returns true as soon as `condition` holds, or false once `limit` has passed.
// Long waits poll less often, because many conditions send requests to daemons.
inline bool Eventually(const std::function<bool()>& condition,
                       std::chrono::milliseconds limit = std::chrono::seconds(15)) {
  constexpr std::chrono::milliseconds kShortestPause{5}, kLongestPause{25};
  const auto start = std::chrono::steady_clock::now();
  while (!condition()) {
    const auto waited = std::chrono::steady_clock::now() - start;
    if (waited > limit) return false;
    std::this_thread::sleep_for(
        std::clamp<std::chrono::nanoseconds>(waited / 20, kShortestPause, kLongestPause));
  }
  return true;
}

}  // namespace sotto

#endif  // SOTTO_TESTS_SUPPORT_WAIT_H_
