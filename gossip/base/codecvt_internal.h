// The standard library's converter between UTF-8 and UTF-16 (char16_t) or UTF-32 (char32_t).
//
// It is deprecated without a replacement, and any other converter would be a new dependency.
// Threads: any; it has no state.
#ifndef SOTTO_GOSSIP_BASE_CODECVT_INTERNAL_H_
#define SOTTO_GOSSIP_BASE_CODECVT_INTERNAL_H_

#include <cstdint>
#include <cwchar>
#include <locale>
#include <string_view>

namespace sotto::internal {

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
// The base class has no public destructor.
template <typename Unit>
struct Utf8Converter final : std::codecvt<Unit, char, std::mbstate_t> {};
#pragma GCC diagnostic pop

inline constexpr uint32_t kStrayByte = 0xffffffff;

struct Character {
  uint32_t code = kStrayByte;
  std::string_view bytes;
};

// The first UTF-8 character of `text`, which is not empty. An invalid first byte is a kStrayByte.
inline Character FirstOf(std::string_view text) {
  const auto first = static_cast<unsigned char>(text[0]);
  if (first < 0x80) return {first, text.substr(0, 1)};
  char32_t code = 0;
  char32_t* written = nullptr;
  const char* read = nullptr;
  std::mbstate_t state = {};
  Utf8Converter<char32_t>().in(state, text.data(), text.data() + text.size(), read, &code,
                               &code + 1, written);
  if (written == &code) return {kStrayByte, text.substr(0, 1)};
  return {code, {text.data(), read}};
}

}  // namespace sotto::internal

#endif  // SOTTO_GOSSIP_BASE_CODECVT_INTERNAL_H_
