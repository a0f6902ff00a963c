// SHA-256, the one hash by which statements, certificates and boot ids are known.
#ifndef SOTTO_CRYPTO_SHA256_H_
#define SOTTO_CRYPTO_SHA256_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "sotto/member.h"

namespace sotto {

Hash256 Sha256(std::string_view bytes);
// The same 32 bytes as a string.
std::string Sha256Bytes(std::string_view bytes);
// The first 8 bytes of the text's SHA-256. Never 0.
uint64_t ShortDigest(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_SHA256_H_
