#include "sotto/drop_reason.h"

#include <array>

namespace sotto {

std::string_view ToString(DropReason reason) {
  static constexpr std::array<std::string_view, kDropReasons> kNames = {
      "none",          "too_short",           "too_long",     "bad_version", "algorithm_mismatch",
      "own_frame",     "unknown_key",         "unknown_boot", "session_old", "bad_counter",
      "bad_tag",       "replay_duplicate",    "replay_old",   "decode",      "semantic",
      "bad_signature", "unknown_certificate", "rate_limited"};
  const auto index = static_cast<size_t>(reason);
  return index < kNames.size() ? kNames[index] : "unknown";
}

}  // namespace sotto
