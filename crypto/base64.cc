#include "crypto/base64.h"

#include <algorithm>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/coded_error.h"

namespace sotto {
namespace {

using absl::StatusCode;

// The six bits of a character, or -1.
int ValueOf(char c) {
  if (c >= 'A' && c <= 'Z') return c - 'A';
  if (c >= 'a' && c <= 'z') return c - 'a' + 26;
  if (c >= '0' && c <= '9') return c - '0' + 52;
  if (c == '+') return 62;
  if (c == '/') return 63;
  return -1;
}

std::optional<SecretBytes> Decode(std::string_view text) {
  if (text.size() % 4 != 0) return std::nullopt;
  if (text.empty()) return SecretBytes();
  const size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
  SecretBytes bytes(text.size() / 4 * 3 - padding);
  const std::span<uint8_t> out = bytes.mutable_view();
  uint32_t bits = 0;
  int bit_count = 0;
  size_t at = 0;
  for (const char c : text.substr(0, text.size() - padding)) {
    const int value = ValueOf(c);
    if (value < 0) return std::nullopt;
    bits = bits << 6 | static_cast<uint32_t>(value);
    bit_count += 6;
    if (bit_count >= 8) {
      bit_count -= 8;
      out[at++] = static_cast<uint8_t>(bits >> bit_count);
    }
  }
  const bool stray_bits = (bits & ((1u << bit_count) - 1)) != 0;
  if (stray_bits || at != out.size()) return std::nullopt;
  return bytes;
}

absl::Status BadBase64(std::string_view text) {
  const bool url_safe = text.find_first_of("-_") != std::string_view::npos &&
                        std::all_of(text.begin(), text.end(), [](char c) {
                          return c == '-' || c == '_' || c == '=' || ValueOf(c) >= 0;
                        });
  if (url_safe) {
    return CodedError(StatusCode::kInvalidArgument, codes::kKeyBadBase64,
                      "the key uses URL-safe base64; replace - with + and _ with /");
  }
  return CodedError(StatusCode::kInvalidArgument, codes::kKeyBadBase64,
                    absl::StrCat("the key (", text.size(),
                                 " characters) is not strict base64: use the standard alphabet, "
                                 "exact padding, no whitespace and no stray bits"));
}

}  // namespace

std::string EncodeBase64(std::span<const uint8_t> bytes) {
  return absl::Base64Escape({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

absl::StatusOr<SecretBytes> DecodeBase64(std::string_view text) {
  std::optional<SecretBytes> bytes = Decode(text);
  if (bytes.has_value()) return *std::move(bytes);
  return CodedError(StatusCode::kInvalidArgument, codes::kBase64Bad,
                    absl::StrCat("the value (", text.size(), " characters) is not strict base64"));
}

absl::StatusOr<SecretBytes> DecodeKeyBase64(std::string_view text, DecodeKeyOptions options) {
  if (text.empty())
    return CodedError(StatusCode::kInvalidArgument, codes::kKeyEmpty, "the key is empty");
  if (text.size() > kKeyTextCharsMax) {
    return CodedError(StatusCode::kInvalidArgument, codes::kKeyTooLong,
                      absl::StrCat("the key has ", text.size(), " characters, over the limit of ",
                                   kKeyTextCharsMax));
  }
  std::optional<SecretBytes> bytes = Decode(text);
  if (!bytes.has_value()) return BadBase64(text);
  const bool hex = std::ranges::all_of(text, absl::ascii_isxdigit);
  if (bytes->size() != 16 && bytes->size() != 24 && bytes->size() != 32) {
    return CodedError(
        StatusCode::kInvalidArgument, codes::kKeyBadLength,
        absl::StrCat("the key is ", bytes->size(), " bytes long; expected 16, 24 or 32",
                     hex ? "; it looks like hex, but must be base64" : ""));
  }
  if (hex && !options.allow_hex_looking) {
    return CodedError(StatusCode::kInvalidArgument, codes::kKeyLooksHex,
                      absl::StrCat("the key's ", text.size(),
                                   " characters are all hex digits, so it is probably a key of ",
                                   text.size() / 2, " bytes in hex; convert it to base64"));
  }
  return *std::move(bytes);
}

}  // namespace sotto
