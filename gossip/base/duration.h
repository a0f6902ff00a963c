// Spans of time as people write them: one grammar for flags, files and variables.
//
//   "500ms"  "1.5s"  "10m"  "1h30m"  "7d"  "2w"  "0"
//
// Units: ns, us, ms, s, m (or min), h, d, w. Terms add up, and a blank may stand between two: what
// `sotto` prints ("3d 4h") can be typed.
#ifndef SOTTO_GOSSIP_BASE_DURATION_H_
#define SOTTO_GOSSIP_BASE_DURATION_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/time.h"

namespace sotto {

// What a number without a unit is. Settings refuse it: who writes 30 for rotation.interval means
// days.
enum class BareNumber : uint8_t { kRefused, kSeconds };

// INVALID_ARGUMENT with the text in it: CONFIG_WRONG_TYPE, or CONFIG_OUT_OF_RANGE beyond 292 years.
absl::StatusOr<Duration> ParseDuration(std::string_view text,
                                       BareNumber bare = BareNumber::kRefused);

// "500ms", "90s", "7d": the largest unit that divides it; ParseDuration reads it back.
std::string ToText(Duration duration);

constexpr double ToSeconds(Duration duration) {
  return static_cast<double>(duration.nanos()) / 1e9;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_DURATION_H_
