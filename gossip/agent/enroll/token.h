// The join token: `sotto1-…`, a single word that is easy to paste.
//
// It contains a secret, the fingerprint of the issuer's key, and the issuer's addresses. The issuer
// stores only the secret's hash. Threads: stateless functions.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_TOKEN_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_TOKEN_H_

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "sotto/member.h"

namespace sotto {

inline constexpr std::string_view kTokenPrefix = "sotto1-";
// Lowercase base32 (RFC 4648), which survives shells, email and selection by double click.
inline constexpr std::string_view kTokenLetters = "abcdefghijklmnopqrstuvwxyz234567";
inline constexpr size_t kTokenAddressesMax = 3;

struct InviteToken {
  std::array<uint8_t, 16> secret{};
  std::array<uint8_t, 16> host_key{};  // the first half of the SHA-256 of its public key
  // 1 to kTokenAddressesMax in both lists together.
  std::vector<Endpoint> addresses;
  std::vector<std::string> dns_names = {};  // "host:port"
  bool is_for_group = false;                // every issuer accepts it
  friend bool operator==(const InviteToken&, const InviteToken&) = default;
};

inline constexpr size_t kTokenIdDigits = 16;
// The first byte of a selector (GuestChannel::Connect), which no TLS record starts with. The id of
// a group token follows.
inline constexpr char kGroupSelector = 'G';

// What an issuer stores in place of the secret.
std::string SecretHashOf(const InviteToken& token);
// The public name of a token: the first hex digits of the SHA-256 of its secret.
std::string TokenIdOf(const InviteToken& token);
std::string TokenIdOfHash(std::string_view secret_hash);

// Whether a token can hold this "host:port".
bool IsTokenDnsName(std::string_view text);

std::string ToString(const InviteToken& token);
// INVALID_ARGUMENT TOKEN_INCOMPLETE: a part is missing or mistyped. TOKEN_INVALID: the text is not
// a token, or is from a later version.
absl::StatusOr<InviteToken> ParseToken(std::string_view text);
// Finds the token in text that a user pasted or saved. The text may be UTF-16, and may wrap, quote
// or surround the token. The token's checksum shows where it ends. No error quotes the input.
// TOKEN_INVALID: no token, or several different ones. TOKEN_INCOMPLETE.
absl::StatusOr<InviteToken> FindToken(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_TOKEN_H_
