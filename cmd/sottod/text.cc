#include "cmd/sottod/text.h"

#include <cstdio>
#include <ctime>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace sotto {
namespace {

std::string Utc(int64_t unix_s) {
  const std::time_t seconds = static_cast<std::time_t>(unix_s);
  std::tm parts{};
  // Years that do not fit are a broken clock's or a foreign certificate's; show the end of time.
  if (gmtime_r(&seconds, &parts) == nullptr) return "9999-12-31T23:59:59";
  char buffer[64];
  const size_t size = std::strftime(buffer, sizeof buffer, "%Y-%m-%dT%H:%M:%S", &parts);
  return std::string(buffer, size);
}

}  // namespace

std::string UtcMillis(int64_t unix_ms) {
  int64_t seconds = unix_ms / 1000;
  int64_t millis = unix_ms % 1000;
  if (millis < 0) {
    millis += 1000;
    --seconds;
  }
  char fraction[16];
  std::snprintf(fraction, sizeof fraction, ".%03dZ", static_cast<int>(millis));
  return Utc(seconds) + fraction;
}

std::string UtcSeconds(int64_t unix_s) { return Utc(unix_s) + "Z"; }

std::string Shorten(std::string_view text, size_t bytes_max) {
  if (text.size() <= bytes_max) return std::string(text);
  size_t end = bytes_max;
  while (end + 3 > bytes_max && (static_cast<uint8_t>(text[end]) & 0xC0) == 0x80) --end;
  return absl::StrCat(std::string(text.substr(0, end)), "… (", text.size() - end, " more bytes)");
}

std::string Hex(std::span<const uint8_t> bytes) {
  return absl::BytesToHexString(
      absl::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size()));
}

}  // namespace sotto
