#include "crypto/base64.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <algorithm>
#include <climits>
#include <optional>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "gossip/base/bytes.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

using absl::StatusCode;

// The library's decoder is lenient, so a text is valid only if encoding its bytes reproduces it.
std::optional<SecretBytes> Decode(std::string_view text) {
  if (text.empty()) return SecretBytes();
  if (text.size() % 4 != 0 || text.size() > INT_MAX) return std::nullopt;
  const std::span<const uint8_t> given = internal::BytesOf(text);
  SecretBytes padded(text.size() / 4 * 3), again(text.size() + 1);
  if (EVP_DecodeBlock(padded.mutable_view().data(), given.data(), static_cast<int>(text.size())) <
      0)
    return std::nullopt;
  const size_t padding = text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0;
  SecretBytes bytes(padded.view().first(padded.size() - padding));
  EVP_EncodeBlock(again.mutable_view().data(), bytes.view().data(), static_cast<int>(bytes.size()));
  if (CRYPTO_memcmp(again.view().data(), given.data(), given.size()) != 0) return std::nullopt;
  return bytes;
}

absl::Status BadBase64(std::string_view text) {
  const bool url_safe =
      text.find_first_of("-_") != std::string_view::npos && IsAlphanumericOr(text, "-_=+/");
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
