#include "gossip/agent/enroll/token.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "crypto/sha256.h"
#include "crypto/wiped_text.h"
#include "gossip/base/file_text.h"
#include "gossip/base/text.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

constexpr size_t kChecksumBytes = 4;
// An address is encoded as its length (4 or 16), its bytes and the port.
constexpr size_t kIp4Bytes = 4, kIp6Bytes = 16;
// Tags that replace that length. They mark a length-prefixed DNS name and a group token.
constexpr char kDnsNameTag = 1, kGroupTag = 2;
constexpr size_t kDnsNameBytesMax = 255;

std::string Encode(std::string_view bytes) {
  std::string text;
  uint32_t held = 0;
  int bits = 0;
  for (const char c : bytes) {
    held = held << 8 | static_cast<uint8_t>(c);
    for (bits += 8; bits >= 5; bits -= 5) text += kTokenLetters[held >> (bits - 5) & 31];
  }
  if (bits > 0) text += kTokenLetters[held << (5 - bits) & 31];
  return text;
}

// Returns an empty string if a character is invalid.
std::string Decode(std::string_view text) {
  std::string bytes;
  uint32_t held = 0;
  int bits = 0;
  for (const char c : text) {
    const size_t value = kTokenLetters.find(c);
    if (value == std::string_view::npos) return {};
    held = held << 5 | static_cast<uint32_t>(value);
    bits += 5;
    if (bits < 8) continue;
    bits -= 8;
    bytes += static_cast<char>(held >> bits);
  }
  return bytes;
}

std::string Checksum(std::string_view bytes) {
  return Sha256Bytes(bytes).substr(0, kChecksumBytes);
}

absl::Status Incomplete() {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kTokenIncomplete,
                    "the token is truncated or mistyped");
}

// Moves one address, name or flag from `rest` into the token. Returns false if it is malformed.
bool TakeField(std::string_view* rest, InviteToken* token) {
  const char tag = rest->front();
  rest->remove_prefix(1);
  if (tag == kGroupTag) {
    token->is_for_group = true;
    return true;
  }
  if (tag == kDnsNameTag) {
    const size_t size = rest->empty() ? 0 : static_cast<uint8_t>(rest->front());
    if (rest->size() <= size || !IsTokenDnsName(rest->substr(1, size))) return false;
    token->dns_names.emplace_back(rest->substr(1, size));
    rest->remove_prefix(size + 1);
    return true;
  }
  const size_t size = static_cast<uint8_t>(tag);
  if ((size != kIp4Bytes && size != kIp6Bytes) || rest->size() < size + 2) return false;
  Endpoint address;
  if (size == kIp4Bytes) address.ip[10] = address.ip[11] = 0xff;
  std::copy_n(rest->begin(), size, address.ip.end() - static_cast<std::ptrdiff_t>(size));
  address.port = static_cast<uint16_t>(static_cast<uint8_t>((*rest)[size]) << 8 |
                                       static_cast<uint8_t>((*rest)[size + 1]));
  token->addresses.push_back(address);
  rest->remove_prefix(size + 2);
  return true;
}

constexpr std::string_view kTokenMark = kTokenPrefix.substr(0, kTokenPrefix.size() - 1);
constexpr size_t kTokenLettersMax = 1'500;

// The letters and digits of a text in lower case, and the positions where a word of them ends.
struct Letters {
  std::string text;
  std::vector<size_t> word_ends;
};

Letters LettersOf(const std::string& input) {
  // JSON and templates write line breaks as escapes, and mail encodes them as quoted-printable.
  const std::string plain = absl::StrReplaceAll(
      input, {{"\\n", " "}, {"\\r", " "}, {"\\t", " "}, {"=20", " "}, {"=0D", " "}, {"=0A", " "}});
  Letters out;
  for (const char c : plain + " ") {
    if (absl::ascii_isalnum(static_cast<unsigned char>(c))) {
      out.text += absl::ascii_tolower(static_cast<unsigned char>(c));
    } else if (out.word_ends.empty() || out.word_ends.back() != out.text.size()) {
      out.word_ends.push_back(out.text.size());
    }
  }
  return out;
}

std::optional<InviteToken> TokenAt(const Letters& letters, size_t start) {
  const size_t limit =
      std::min(letters.text.find_first_not_of(kTokenLetters, start), start + kTokenLettersMax);
  for (auto end = std::upper_bound(letters.word_ends.begin(), letters.word_ends.end(), start);
       end != letters.word_ends.end() && *end <= limit; ++end) {
    const absl::StatusOr<InviteToken> token =
        ParseToken(std::string(kTokenPrefix) + letters.text.substr(start, *end - start));
    if (token.ok()) return *token;
  }
  return std::nullopt;
}

}  // namespace

std::string SecretHashOf(const InviteToken& token) {
  return Sha256Bytes(std::string(token.secret.begin(), token.secret.end()));
}

std::string TokenIdOf(const InviteToken& token) { return TokenIdOfHash(SecretHashOf(token)); }

std::string TokenIdOfHash(std::string_view secret_hash) {
  return absl::BytesToHexString(std::string(secret_hash.substr(0, kTokenIdDigits / 2)));
}

bool IsTokenDnsName(std::string_view text) {
  const absl::StatusOr<HostPort> parts = SplitHostPort(text);
  return text.size() <= kDnsNameBytesMax && parts.ok() && parts->port != 0 &&
         !parts->host.empty() && IsAlphanumericOr(parts->host, ".-_");
}

std::string ToString(const InviteToken& token) {
  std::string bytes(token.secret.begin(), token.secret.end());
  bytes.append(token.host_key.begin(), token.host_key.end());
  for (const Endpoint& address : token.addresses) {
    const size_t size = IsV4(address) ? kIp4Bytes : kIp6Bytes;
    bytes += static_cast<char>(size);
    bytes.append(address.ip.end() - static_cast<std::ptrdiff_t>(size), address.ip.end());
    bytes += static_cast<char>(address.port >> 8);
    bytes += static_cast<char>(address.port & 0xff);
  }
  for (const std::string& name : token.dns_names) {
    bytes += {kDnsNameTag, static_cast<char>(name.size())};
    bytes += name;
  }
  if (token.is_for_group) bytes += kGroupTag;
  return absl::StrCat(std::string(kTokenPrefix), Encode(bytes + Checksum(bytes)));
}

absl::StatusOr<InviteToken> ParseToken(std::string_view text) {
  const std::string word = absl::AsciiStrToLower(
      std::string(absl::StripAsciiWhitespace(absl::string_view(text.data(), text.size()))));
  if (!word.starts_with(kTokenPrefix)) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kTokenInvalid,
                      absl::StrCat("a join token starts with ", std::string(kTokenPrefix)));
  }
  const std::string bytes = Decode(std::string_view(word).substr(kTokenPrefix.size()));
  InviteToken token;
  const size_t fixed = token.secret.size() + token.host_key.size();
  if (bytes.size() <= fixed + kChecksumBytes) return Incomplete();
  std::string_view rest = std::string_view(bytes).substr(0, bytes.size() - kChecksumBytes);
  if (Checksum(rest) != bytes.substr(rest.size())) return Incomplete();
  std::copy_n(rest.begin(), token.secret.size(), token.secret.begin());
  std::copy_n(rest.begin() + token.secret.size(), token.host_key.size(), token.host_key.begin());
  for (rest.remove_prefix(fixed); !rest.empty();) {
    if (!TakeField(&rest, &token)) return Incomplete();
  }
  const size_t places = token.addresses.size() + token.dns_names.size();
  // Accept only the canonical encoding, so that an extra character is an error too.
  if (places == 0 || places > kTokenAddressesMax || ToString(token) != word) return Incomplete();
  return token;
}

absl::StatusOr<InviteToken> FindToken(std::string_view text) {
  const absl::StatusOr<WipedText> decoded = DecodeFileText(text);
  if (!decoded.ok()) {
    return CodedError(absl::StatusCode::kInvalidArgument, codes::kTokenInvalid,
                      std::string(decoded.status().message()));
  }
  const Letters letters = LettersOf(*decoded);
  std::optional<InviteToken> found;
  for (size_t at = letters.text.find(kTokenMark); at != std::string::npos;
       at = letters.text.find(kTokenMark, at + 1)) {
    const std::optional<InviteToken> token = TokenAt(letters, at + kTokenMark.size());
    if (!token.has_value()) continue;
    if (found.has_value() && found != token) {
      return CodedError(absl::StatusCode::kInvalidArgument, codes::kTokenInvalid,
                        "the text contains several different join tokens");
    }
    found = token;
  }
  if (found.has_value()) return *found;
  // ParseToken has the errors for a text with and without the prefix.
  const bool has_prefix = letters.text.find(kTokenMark) != std::string::npos;
  return ParseToken(has_prefix ? kTokenPrefix : "");
}

}  // namespace sotto
