#include "cmd/api/client/duration_text.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdio>

namespace sotto::api {
namespace {

std::string Fixed(double value, int digits, const char* unit) {
  char buffer[64];
  std::snprintf(buffer, sizeof buffer, "%.*f%s", digits, value, unit);
  return buffer;
}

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
  if (s < 0.00995) return Fixed(s * 1e3, 1, "ms");
  if (s < 0.9995) return Fixed(s * 1e3, 0, "ms");
  if (s < 9.95) return Fixed(s, 1, "s");
  if (s < 59.5) return Fixed(s, 0, "s");
  if (s > 1e15) return "forever";
  const auto whole = static_cast<uint64_t>(s + 0.5);
  if (whole < 600) return TwoUnits(whole / 60, "m", whole % 60, "s");
  if (whole < 3600) return std::to_string(whole / 60) + "m";
  if (whole < 86'400) return TwoUnits(whole / 3600, "h", whole % 3600 / 60, "m");
  return TwoUnits(whole / 86'400, "d", whole % 86'400 / 3600, "h");
}

}  // namespace sotto::api
