#include "cmd/invite/token.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "crypto/sha256.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/endpoint_text.h"

namespace sotto {
namespace {

// RFC 4648's base32 in small letters: nothing that a shell, a mail or a double click breaks.
constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz234567";
constexpr size_t kChecksumBytes = 4;
// An address is told by how long it is: 4 or 16 bytes, then the port.
constexpr size_t kIp4Bytes = 4, kIp6Bytes = 16;

std::string Encode(std::string_view bytes) {
  std::string text;
  uint32_t held = 0;
  int bits = 0;
  for (const char c : bytes) {
    held = held << 8 | static_cast<uint8_t>(c);
    for (bits += 8; bits >= 5; bits -= 5) text += kLetters[held >> (bits - 5) & 31];
  }
  if (bits > 0) text += kLetters[held << (5 - bits) & 31];
  return text;
}

// Nothing where a letter is none.
std::string Decode(std::string_view text) {
  std::string bytes;
  uint32_t held = 0;
  int bits = 0;
  for (const char c : text) {
    const size_t value = kLetters.find(c);
    if (value == std::string_view::npos) return {};
    held = held << 5 | static_cast<uint32_t>(value);
    if ((bits += 5) < 8) continue;
    bits -= 8;
    bytes += static_cast<char>(held >> bits);
  }
  return bytes;
}

std::string Checksum(std::string_view bytes) {
  const Hash256 hash = Sha256(bytes);
  return std::string(hash.bytes.begin(), hash.bytes.begin() + kChecksumBytes);
}

absl::Status Incomplete() {
  return CodedError(absl::StatusCode::kInvalidArgument, "TOKEN_INCOMPLETE",
                    "the token is truncated or mistyped");
}

}  // namespace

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
  return absl::StrCat(std::string(kTokenPrefix), Encode(bytes + Checksum(bytes)));
}

absl::StatusOr<InviteToken> ParseToken(std::string_view text) {
  const std::string word = absl::AsciiStrToLower(
      std::string(absl::StripAsciiWhitespace(absl::string_view(text.data(), text.size()))));
  if (!word.starts_with(kTokenPrefix)) {
    return CodedError(absl::StatusCode::kInvalidArgument, "TOKEN_INVALID",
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
    const auto size = static_cast<size_t>(rest.front());
    if ((size != kIp4Bytes && size != kIp6Bytes) || rest.size() < size + 3) return Incomplete();
    Endpoint address;
    if (size == kIp4Bytes) address.ip[10] = address.ip[11] = 0xff;
    std::copy_n(rest.begin() + 1, size, address.ip.end() - static_cast<std::ptrdiff_t>(size));
    address.port = static_cast<uint16_t>(static_cast<uint8_t>(rest[size + 1]) << 8 |
                                         static_cast<uint8_t>(rest[size + 2]));
    token.addresses.push_back(address);
    rest.remove_prefix(size + 3);
  }
  // Spelt in one way alone: a letter too many is a mistake, too.
  if (token.addresses.empty() || token.addresses.size() > kTokenAddressesMax ||
      ToString(token) != word) {
    return Incomplete();
  }
  return token;
}

}  // namespace sotto
