// UTF-16, as PowerShell's `>` and Notepad's "Unicode" save a text, read as UTF-8: for secrets,
// certificates and settings alike. Threads: as plain functions.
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

// Nothing where `text` does not begin with a byte-order mark of UTF-16.
std::optional<Utf16Text> MarkedUtf16(std::string_view text);

// Writes `text` into `out`, which holds 3 bytes for each 2 of it, and returns how many it took.
// Half a pair becomes U+FFFD and clears `is_whole`; a last odd byte is left out.
size_t ToUtf8(const Utf16Text& text, std::span<uint8_t> out, bool* is_whole);

std::string ToUtf8(const Utf16Text& text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_UTF16_H_
