#include "gossip/base/duration.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr size_t kShownBytesMax = 60;

struct Unit {
  std::string_view word;
  int64_t nanos;
};
constexpr int64_t kSecond = 1'000'000'000;
// ToText takes the first that fits, and so none behind "ns".
constexpr Unit kUnits[] = {
    {"d", 86'400 * kSecond},     {"h", 3'600 * kSecond}, {"m", 60 * kSecond}, {"s", kSecond},
    {"ms", 1'000'000},           {"us", 1'000},          {"ns", 1},           {"min", 60 * kSecond},
    {"w", 7 * 86'400 * kSecond},
};

absl::Status Error(std::string_view code, const std::string& why, std::string_view text) {
  const std::string shown(text.substr(0, kShownBytesMax));
  return CodedError(absl::StatusCode::kInvalidArgument, code,
                    absl::StrCat(why, ", got \"", absl::Utf8SafeCHexEscape(shown),
                                 text.size() > shown.size() ? "…\"" : "\""));
}

absl::Status WrongType(const std::string& more, std::string_view text) {
  return Error(codes::kConfigWrongType,
               R"(expected a duration such as "500ms", "10s", "1h30m" or "7d")" + more, text);
}

// One "1.5s", taken off the front of a text.
struct Term {
  std::string_view whole, fraction, unit;
};

template <typename Fits>
std::string_view Take(std::string_view* text, Fits fits) {
  const auto* end = std::find_if_not(text->begin(), text->end(), fits);
  const std::string_view taken = text->substr(0, static_cast<size_t>(end - text->begin()));
  text->remove_prefix(taken.size());
  return taken;
}

Term TakeTerm(std::string_view* text) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  Term term;
  term.whole = Take(text, is_digit);
  if (text->starts_with('.')) {
    text->remove_prefix(1);
    term.fraction = Take(text, is_digit);
  }
  term.unit = Take(text, [](char c) { return c >= 'a' && c <= 'z'; });
  return term;
}

// Nothing if it is longer than a Duration can be. What is below a nanosecond is cut off.
std::optional<int64_t> NanosOf(const Term& term, int64_t unit) {
  int64_t nanos = 0;
  for (const char digit : term.whole) {
    if (__builtin_mul_overflow(nanos, 10, &nanos) ||
        __builtin_add_overflow(nanos, digit - '0', &nanos)) {
      return std::nullopt;
    }
  }
  if (__builtin_mul_overflow(nanos, unit, &nanos)) return std::nullopt;
  for (const char digit : term.fraction) {
    unit /= 10;
    if (__builtin_add_overflow(nanos, (digit - '0') * unit, &nanos)) return std::nullopt;
  }
  return nanos;
}

}  // namespace

absl::StatusOr<Duration> ParseDuration(std::string_view text, BareNumber bare) {
  std::string terms(text);
  if (!text.empty() && text.find_first_not_of("0123456789.") == std::string_view::npos) {
    if (bare == BareNumber::kRefused && text != "0")
      return WrongType(" (the unit is required)", text);
    terms += 's';
  }
  int64_t sum = 0;
  std::string_view rest = terms;
  do {
    const Term term = TakeTerm(&rest);
    const auto* unit = std::find_if(std::begin(kUnits), std::end(kUnits),
                                    [&term](const Unit& u) { return u.word == term.unit; });
    if (unit == std::end(kUnits) || (term.whole.empty() && term.fraction.empty())) {
      return WrongType("", text);
    }
    const std::optional<int64_t> nanos = NanosOf(term, unit->nanos);
    if (!nanos.has_value() || __builtin_add_overflow(sum, *nanos, &sum)) {
      return Error(codes::kConfigOutOfRange, "expected a duration of less than 292 years", text);
    }
    if (rest.size() > 1 && rest.front() == ' ') rest.remove_prefix(1);
  } while (!rest.empty());
  return Duration::Nanos(sum);
}

std::string ToText(Duration duration) {
  const int64_t nanos = duration.nanos();
  if (nanos == 0) return "0s";
  for (const Unit& unit : kUnits) {
    if (nanos % unit.nanos == 0) return absl::StrCat(nanos / unit.nanos, std::string(unit.word));
  }
  return absl::StrCat(nanos, "ns");
}

}  // namespace sotto
