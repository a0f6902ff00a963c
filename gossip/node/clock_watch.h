// What three clocks of the kernel tell together about the time between two looks: that the machine
// was suspended, or that its wall clock was set.
//
// CLOCK_MONOTONIC, by which the node lives, stands still while a machine is suspended;
// CLOCK_BOOTTIME goes on. Units: nanoseconds. Threads: none. No clock is read but by Now().
#ifndef SOTTO_GOSSIP_NODE_CLOCK_WATCH_H_
#define SOTTO_GOSSIP_NODE_CLOCK_WATCH_H_

#include <time.h>

#include <cstdint>
#include <utility>

#include "sotto/time.h"

namespace sotto {

struct ClockReading {
  int64_t realtime = 0, monotonic = 0, boottime = 0;

  static ClockReading Now() {
    const auto read = [](clockid_t clock) {
      timespec t{};
      clock_gettime(clock, &t);
      return int64_t{t.tv_sec} * 1'000'000'000 + t.tv_nsec;
    };
    return {read(CLOCK_REALTIME), read(CLOCK_MONOTONIC), read(CLOCK_BOOTTIME)};
  }
};

class ClockWatch {
 public:
  // The clocks are read one after the other: less is how long that may take.
  static constexpr Duration kSuspendedMin = Duration::Millis(100);

  explicit ClockWatch(const ClockReading& first)
      : asleep_(first.boottime - first.monotonic), set_by_(first.realtime - first.monotonic) {}

  // For how long the machine was suspended since the last look; zero if it was not.
  Duration TakeSuspended(const ClockReading& now) {
    const int64_t asleep = now.boottime - now.monotonic;
    const Duration more = Duration::Nanos(asleep - std::exchange(asleep_, asleep));
    return more < kSuspendedMin ? Duration() : more;
  }
  // By how much the wall clock has moved against the monotonic one since the last look.
  Duration TakeJump(const ClockReading& now) {
    const int64_t set_by = now.realtime - now.monotonic;
    return Duration::Nanos(set_by - std::exchange(set_by_, set_by));
  }

 private:
  int64_t asleep_;
  int64_t set_by_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_NODE_CLOCK_WATCH_H_
