// Converts UTF-16 to UTF-8, for secrets, certificates and settings saved with PowerShell's `>` or
// Notepad's "Unicode". Threads: stateless functions.
#ifndef SOTTO_GOSSIP_BASE_UTF16_H_
#define SOTTO_GOSSIP_BASE_UTF16_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace sotto {

struct Utf16Text {
  std::string_view bytes;  // without the byte-order mark
  bool is_big_endian = false;
};

// Returns nullopt unless `text` starts with a UTF-16 byte-order mark.
std::optional<Utf16Text> MarkedUtf16(std::string_view text);

// Converts `text` and returns the number of bytes written. `out` needs 3 bytes per 2 input bytes.
// An unpaired surrogate becomes U+FFFD and clears `is_whole`. A trailing odd byte is ignored.
size_t ToUtf8(const Utf16Text& text, std::span<uint8_t> out, bool* is_whole);

std::string ToUtf8(const Utf16Text& text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_UTF16_H_
