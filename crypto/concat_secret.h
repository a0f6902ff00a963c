// Joins secrets without a copy in ordinary memory.
//
// Threads: a pure function. Errors: none.
#ifndef SOTTO_CRYPTO_CONCAT_SECRET_H_
#define SOTTO_CRYPTO_CONCAT_SECRET_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>

#include "sotto/secret_bytes.h"

namespace sotto {

inline SecretBytes ConcatSecret(std::initializer_list<std::span<const uint8_t>> parts) {
  size_t size = 0;
  for (const std::span<const uint8_t> part : parts) size += part.size();
  SecretBytes joined(size);
  auto end = joined.mutable_view().begin();
  for (const std::span<const uint8_t> part : parts) end = std::ranges::copy(part, end).out;
  return joined;
}

}  // namespace sotto

#endif  // SOTTO_CRYPTO_CONCAT_SECRET_H_
