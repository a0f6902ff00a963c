#include "gossip/server/text.h"

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"

namespace sotto {

std::string UtcSeconds(int64_t unix_s) {
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(unix_s),
                          absl::UTCTimeZone());
}

std::string Shorten(std::string_view text, size_t bytes_max) {
  if (text.size() <= bytes_max) return std::string(text);
  size_t end = bytes_max;
  while (end + 3 > bytes_max && (static_cast<uint8_t>(text[end]) & 0xC0) == 0x80) --end;
  return absl::StrCat(std::string(text.substr(0, end)), "… (", text.size() - end, " more bytes)");
}

}  // namespace sotto
