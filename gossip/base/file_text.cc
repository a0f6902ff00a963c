#include "gossip/base/file_text.h"

#include <cstdint>
#include <cstring>
#include <vector>

#include "gossip/base/codecvt_internal.h"
#include "gossip/base/text.h"

namespace sotto {
namespace {

// A short string is stored inside its object, so moving it would leave a copy.
std::string StringOnHeap(size_t size) {
  std::string text;
  text.reserve(size + sizeof(std::string));
  text.resize(size);
  return text;
}

absl::StatusOr<std::string> DecodeUtf16(std::string_view bytes, bool is_big_endian) {
  // `echo >> FILE` and some editors append a line end of one byte.
  if (bytes.size() % 2 != 0 && bytes.ends_with('\n')) bytes.remove_suffix(1);
  std::vector<char16_t> units(bytes.size() / 2);
  for (size_t i = 0; i < units.size(); ++i) {
    const auto first = static_cast<uint8_t>(bytes[2 * i]);
    const auto second = static_cast<uint8_t>(bytes[2 * i + 1]);
    units[i] = static_cast<char16_t>(is_big_endian ? first << 8 | second : second << 8 | first);
  }
  std::string text = StringOnHeap(units.size() * 3);
  const char16_t* const units_end = units.data() + units.size();
  const char16_t* read = nullptr;
  char* written = nullptr;
  std::mbstate_t state = {};
  internal::Utf8Converter<char16_t>().out(state, units.data(), units_end, read, text.data(),
                                          text.data() + text.size(), written);
  text.resize(static_cast<size_t>(written - text.data()));
  if (!units.empty()) explicit_bzero(units.data(), units.size() * sizeof(char16_t));
  // UTF-32 starts with the same mark, and then has NUL characters.
  if (bytes.size() % 2 == 0 && read == units_end && text.find('\0') == std::string::npos) {
    return text;
  }
  explicit_bzero(text.data(), text.size());
  return absl::InvalidArgumentError(
      "the text starts with the byte-order mark of UTF-16, but is damaged or in UTF-32; save it as "
      "UTF-8");
}

// Every second byte is zero. Random bytes, which a secret may be, practically never look like that.
bool IsUnmarkedUtf16(std::string_view bytes) {
  if (bytes.size() < 4) return false;
  const size_t zero_at = bytes[0] == '\0' ? 0 : 1;
  for (size_t i = 0; i < bytes.size(); ++i) {
    if ((bytes[i] == '\0') != (i % 2 == zero_at)) return false;
  }
  return true;
}

}  // namespace

absl::StatusOr<std::string> DecodeFileText(std::string_view bytes) {
  if (TakePrefix(&bytes, "\xff\xfe")) return DecodeUtf16(bytes, /*is_big_endian=*/false);
  if (TakePrefix(&bytes, "\xfe\xff")) return DecodeUtf16(bytes, /*is_big_endian=*/true);
  if (IsUnmarkedUtf16(bytes)) {
    return absl::InvalidArgumentError(
        "the text is in UTF-16 without a byte-order mark; save it as UTF-8");
  }
  TakePrefix(&bytes, kUtf8Mark);
  std::string text = StringOnHeap(bytes.size());
  bytes.copy(text.data(), text.size());
  return text;
}

}  // namespace sotto
