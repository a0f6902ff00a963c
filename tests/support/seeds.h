// Selects the seeds of every simulator. SIM_SEED is the first seed, and SIM_SEEDS is the count.
// SIM_SEED alone replays one seed. An invalid value ends the program with exit code 2.
#ifndef SOTTO_TESTS_SUPPORT_SEEDS_H_
#define SOTTO_TESTS_SUPPORT_SEEDS_H_

#include <charconv>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <system_error>

namespace sotto {

struct SeedRange {
  uint64_t first = 1;
  uint64_t count = 1;
  bool is_chosen = false;  // whether SIM_SEED is set

  uint64_t end() const { return first + count; }
};

// Parses a decimal number, or exits. The maximum ensures that the sum of two cannot overflow.
inline uint64_t NumberOrExit(const char* name, const char* text, int minimum) {
  const char* const end = text + std::strlen(text);
  int64_t number = 0;
  const auto parsed = std::from_chars(text, end, number);
  if (parsed.ec != std::errc() || parsed.ptr != end || number < minimum) {
    std::fprintf(stderr, "%s must be an integer from %d to 2^63 - 1, but is \"%s\"\n", name,
                 minimum, text);
    std::_Exit(2);
  }
  return static_cast<uint64_t>(number);
}

inline std::optional<uint64_t> NumberFromEnvironment(const char* name, int minimum) {
  const char* const text = std::getenv(name);
  if (text == nullptr) return std::nullopt;
  return NumberOrExit(name, text, minimum);
}

inline SeedRange SeedsFromEnvironment(uint64_t default_count, uint64_t default_first = 1) {
  const std::optional<uint64_t> first = NumberFromEnvironment("SIM_SEED", 0);
  const std::optional<uint64_t> count = NumberFromEnvironment("SIM_SEEDS", 1);
  return {first.value_or(default_first), count.value_or(first ? 1 : default_count),
          first.has_value()};
}

}  // namespace sotto

#endif  // SOTTO_TESTS_SUPPORT_SEEDS_H_
