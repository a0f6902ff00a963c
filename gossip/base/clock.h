// The system clocks, for code outside the protocol core. The core gets the time as an input.
#ifndef SOTTO_GOSSIP_BASE_CLOCK_H_
#define SOTTO_GOSSIP_BASE_CLOCK_H_

#include <chrono>
#include <cstdint>
#include <ctime>

#include "sotto/time.h"

namespace sotto {

// Wall-clock time since 1970, for stored timestamps and certificate expiry.
inline int64_t UnixNanos() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}
inline int64_t UnixMillis() { return UnixNanos() / 1'000'000; }
inline int64_t UnixSeconds() { return UnixNanos() / 1'000'000'000; }

// The monotonic clock behind a node's Instant values (time.h).
inline int64_t SteadyNanos() {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(
             std::chrono::steady_clock::now().time_since_epoch())
      .count();
}
inline Instant SteadyNow() { return Instant::FromNanos(SteadyNanos()); }
// The same clock, up to 10 ms late. It is several times cheaper to read.
inline int64_t CoarseSteadyNanos() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  return now.tv_sec * 1'000'000'000 + now.tv_nsec;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_CLOCK_H_
