// A histogram of durations. Its bucket bounds double, which keeps adding a sample cheap.
// Threads: not synchronized. Units: as in time.h.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_TIME_HISTOGRAM_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_TIME_HISTOGRAM_H_

#include <array>
#include <cstddef>
#include <cstdint>

#include "sotto/time.h"

namespace sotto {

// `kBounds` bounds, each twice the one before.
template <int64_t kFirstNanos, size_t kBounds>
struct TimeHistogram {
  // counts[i] has the samples in (BoundOf(i - 1), BoundOf(i)]. The last bucket has no upper bound.
  std::array<uint64_t, kBounds + 1> counts{};
  Duration sum;

  static constexpr Duration BoundOf(size_t i) { return Duration::Nanos(kFirstNanos << i); }

  void Add(Duration took) {
    size_t i = 0;
    while (i < kBounds && took > BoundOf(i)) ++i;
    ++counts[i];
    sum += took;
  }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_TIME_HISTOGRAM_H_
