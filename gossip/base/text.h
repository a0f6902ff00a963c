// Formats bytes and counts for messages, names and files, and scans text.
#ifndef SOTTO_GOSSIP_BASE_TEXT_H_
#define SOTTO_GOSSIP_BASE_TEXT_H_

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"

namespace sotto {

// Lower case, two digits for each byte.
inline std::string Hex(std::span<const uint8_t> bytes) {
  return absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

// "1 member", "2 members".
inline std::string Plural(uint64_t count, std::string_view noun) {
  return std::to_string(count) + " " + std::string(noun) + (count == 1 ? "" : "s");
}

// Whether each character is an ASCII letter, a digit or one of `others`. True for empty text.
inline bool IsAlphanumericOr(std::string_view text, std::string_view others) {
  return std::ranges::all_of(text, [others](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || others.find(c) != others.npos;
  });
}

// Removes `prefix` from the text. Returns false if the text does not start with it.
inline bool TakePrefix(std::string_view* text, std::string_view prefix) {
  if (!text->starts_with(prefix)) return false;
  text->remove_prefix(prefix.size());
  return true;
}

// Returns the text before the first `separator`, or all of it. Removes that part and the separator.
inline std::string_view TakeUntil(std::string_view* text, char separator) {
  const std::string_view part = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(text->size(), part.size() + 1));
  return part;
}

// Whether all of `text` is a decimal number that fits. It allows no spaces and no plus sign.
template <typename Number>
bool ParseDecimal(std::string_view text, Number* number) {
  const char* const end = std::to_address(text.end());
  const auto [stop, error] = std::from_chars(std::to_address(text.begin()), end, *number);
  return error == std::errc() && stop == end;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_TEXT_H_
