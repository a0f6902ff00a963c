#include "gossip/node/wake_time.h"

#include <algorithm>
#include <bit>
#include <cstdint>

namespace sotto {
namespace {

constexpr Duration kGridMax = Duration::Nanos(int64_t{1} << 26);
constexpr int64_t kLatePart = 8;       // a timer may be late by 1/8 of its wait
constexpr int64_t kLatePartOfMax = 4;  // and by 1/4 of the delay that counts as a pause

// The grid spacing in ns. It is a power of two, so a finer grid includes every coarser one.
int64_t GridWithin(Duration late) {
  const auto nanos = static_cast<uint64_t>(std::max<int64_t>(late.nanos(), 1));
  return static_cast<int64_t>(std::bit_floor(nanos));
}

Instant RoundDown(Instant at, int64_t grid) { return Instant::FromNanos(at.nanos() / grid * grid); }

Instant RoundUp(Instant at, int64_t grid) {
  return at == Instant::Never() ? at : RoundDown(at + Duration::Nanos(grid - 1), grid);
}

}  // namespace

Instant WakeTime(Instant now, Deadlines deadlines, const ProtocolOptions& options) {
  const int64_t shared = GridWithin(std::min(
      {kGridMax, options.probe_interval / kLatePart, options.late_max() / kLatePartOfMax}));
  const Instant routine = RoundUp(deadlines.next, shared);
  if (routine <= deadlines.urgent) return routine;
  const int64_t own = GridWithin((deadlines.urgent - now) / kLatePart);
  if (own >= shared) return routine;
  // Most urgent timers are cancelled, such as a probe timeout by its ack. So a timer gets its own
  // wake-up only when no shared wake-up remains before it.
  const Instant ahead = RoundDown(deadlines.urgent, shared);
  return ahead > now ? ahead : RoundUp(deadlines.urgent, own);
}

}  // namespace sotto
