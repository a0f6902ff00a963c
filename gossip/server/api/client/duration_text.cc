#include "gossip/server/api/client/duration_text.h"

#include <algorithm>
#include <cmath>
#include <cstdint>

#include "absl/strings/str_format.h"
#include "absl/time/time.h"

namespace sotto::api {
namespace {

std::string TwoUnits(uint64_t large, const char* large_unit, uint64_t small,
                     const char* small_unit) {
  std::string text = std::to_string(large) + large_unit;
  if (small != 0) text += " " + std::to_string(small) + small_unit;
  return text;
}

}  // namespace

std::string HumanDuration(double seconds) {
  if (!std::isfinite(seconds)) return "-";
  const double s = std::max(seconds, 0.0);
  if (s == 0) return "0s";
  if (s < 0.00995) return absl::StrFormat("%.1fms", s * 1e3);
  if (s < 0.9995) return absl::StrFormat("%.0fms", s * 1e3);
  if (s < 9.95) return absl::StrFormat("%.1fs", s);
  if (s < 59.5) return absl::StrFormat("%.0fs", s);
  if (s > 1e15) return "forever";
  const auto whole = static_cast<uint64_t>(std::round(s));
  if (whole < 600) return TwoUnits(whole / 60, "m", whole % 60, "s");
  if (whole < 3600) return std::to_string(whole / 60) + "m";
  if (whole < 86'400) return TwoUnits(whole / 3600, "h", whole % 3600 / 60, "m");
  return TwoUnits(whole / 86'400, "d", whole % 86'400 / 3600, "h");
}

std::string FormatUtc(int64_t unix_ms) {
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(unix_ms),
                          absl::UTCTimeZone());
}

}  // namespace sotto::api
