#include "gossip/node/wake_time.h"

#include <algorithm>
#include <bit>
#include <cstdint>

namespace sotto {
namespace {

constexpr Duration kGridMax = Duration::Nanos(int64_t{1} << 26);
constexpr int64_t kLatePart = 8;       // of a wait
constexpr int64_t kLatePartOfMax = 4;  // of what the protocol takes for a pause

// In ns. Powers of two, so that a finer grid has all instants of a coarser one.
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
  // Most are called off, as a probe's by its ack: one gets a wake-up of its own only once no shared
  // instant is left ahead of it.
  const Instant ahead = RoundDown(deadlines.urgent, shared);
  return ahead > now ? ahead : RoundUp(deadlines.urgent, own);
}

}  // namespace sotto
