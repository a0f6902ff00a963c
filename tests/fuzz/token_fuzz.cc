// Any bytes as the text of a join token, and as the content of a token with a valid checksum.
#include <bitset>
#include <cstdint>
#include <string>

#include "crypto/sha256.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/check.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

std::string TokenWith(std::string content) {
  const Hash256 hash = Sha256(content);
  content.append(hash.bytes.begin(), hash.bytes.begin() + 4);
  std::string bits;
  for (const char byte : content) bits += std::bitset<8>(static_cast<uint8_t>(byte)).to_string();
  bits += "0000";
  std::string text(kTokenPrefix);
  for (size_t i = 0; i + 5 <= bits.size(); i += 5) {
    text += "abcdefghijklmnopqrstuvwxyz234567"[std::bitset<5>(bits, i, 5).to_ulong()];
  }
  return text;
}

void Check(const std::string& bytes) {
  static const bool reaches_the_fields = ParseToken(TokenWith(std::string(39, '\4'))).ok();
  SOTTO_CHECK(reaches_the_fields);
  for (const std::string& text : {bytes, TokenWith(bytes)}) {
    const absl::StatusOr<InviteToken> token = ParseToken(text);
    if (!token.ok()) {
      SOTTO_CHECK(ErrorCode(token.status()).starts_with("TOKEN_"));
      continue;
    }
    const size_t issuers = token->addresses.size() + token->dns_names.size();
    SOTTO_CHECK(issuers >= 1 && issuers <= kTokenAddressesMax);
    SOTTO_CHECK(ParseToken(ToString(*token)) == token);
  }
}

}  // namespace
}  // namespace sotto

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  sotto::Check(std::string(data, data + size));
  return 0;
}
