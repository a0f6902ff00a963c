#include "gossip/base/utf16.h"

#include <array>

namespace sotto {
namespace {

constexpr uint32_t kUnknown = 0xfffd;

size_t PutRune(uint32_t rune, uint8_t* out) {
  if (rune < 0x80) {
    out[0] = static_cast<uint8_t>(rune);
    return 1;
  }
  const size_t more = rune < 0x800 ? 1 : rune < 0x10000 ? 2 : 3;
  constexpr std::array<uint8_t, 4> kFirst = {0, 0xc0, 0xe0, 0xf0};
  for (size_t i = more; i > 0; --i, rune >>= 6) out[i] = static_cast<uint8_t>(0x80 | (rune & 0x3f));
  out[0] = static_cast<uint8_t>(kFirst[more] | rune);
  return more + 1;
}

}  // namespace

std::optional<Utf16Text> MarkedUtf16(std::string_view text) {
  if (text.starts_with("\xff\xfe")) return Utf16Text{text.substr(2), /*is_big_endian=*/false};
  if (text.starts_with("\xfe\xff")) return Utf16Text{text.substr(2), /*is_big_endian=*/true};
  return std::nullopt;
}

size_t ToUtf8(const Utf16Text& text, std::span<uint8_t> out, bool* is_whole) {
  *is_whole = true;
  const size_t units = text.bytes.size() / 2;
  const auto unit = [&text](size_t i) {
    const auto first = static_cast<uint8_t>(text.bytes[2 * i]);
    const auto second = static_cast<uint8_t>(text.bytes[2 * i + 1]);
    return static_cast<uint32_t>(text.is_big_endian ? first << 8 | second : second << 8 | first);
  };
  size_t size = 0;
  for (size_t i = 0; i < units; ++i) {
    uint32_t rune = unit(i);
    if (rune >= 0xd800 && rune < 0xe000) {
      const uint32_t next = i + 1 < units ? unit(i + 1) : 0;
      const bool is_pair = rune < 0xdc00 && next >= 0xdc00 && next < 0xe000;
      rune = is_pair ? 0x10000 + ((rune - 0xd800) << 10) + (next - 0xdc00) : kUnknown;
      *is_whole = *is_whole && is_pair;
      if (is_pair) ++i;
    }
    size += PutRune(rune, out.data() + size);
  }
  return size;
}

std::string ToUtf8(const Utf16Text& text) {
  std::string out(text.bytes.size() / 2 * 3, '\0');
  bool is_whole = false;
  out.resize(ToUtf8(text, {reinterpret_cast<uint8_t*>(out.data()), out.size()}, &is_whole));
  return out;
}

}  // namespace sotto
