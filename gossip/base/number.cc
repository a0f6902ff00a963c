#include "gossip/base/number.h"

#include <charconv>
#include <string>

namespace sotto {

std::optional<int64_t> ParseWholeNumber(std::string_view text) {
  std::string digits;  // with its sign
  if (text.starts_with('-')) digits = "-";
  if (text.starts_with('-') || text.starts_with('+')) text.remove_prefix(1);
  int base = 10;
  if (text.starts_with("0x") || text.starts_with("0X")) base = 16;
  if (text.starts_with("0o")) base = 8;
  if (text.starts_with("0b")) base = 2;
  if (base != 10) text.remove_prefix(2);
  // An underscore stands between two digits.
  if (text.empty() || text.front() == '-' || text.front() == '_' || text.back() == '_' ||
      text.find("__") != std::string_view::npos) {
    return std::nullopt;
  }
  for (const char c : text) {
    if (c != '_') digits += c;
  }
  int64_t number = 0;
  const char* end = digits.data() + digits.size();
  const auto [rest, error] = std::from_chars(digits.data(), end, number, base);
  if (error != std::errc() || rest != end) return std::nullopt;
  return number;
}

}  // namespace sotto
