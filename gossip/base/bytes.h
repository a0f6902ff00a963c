// Converts text to bytes.
#ifndef SOTTO_GOSSIP_BASE_BYTES_H_
#define SOTTO_GOSSIP_BASE_BYTES_H_

#include <array>
#include <cstdint>
#include <cstring>
#include <span>
#include <string_view>

namespace sotto::internal {

// The view borrows the text.
inline std::span<const uint8_t> BytesOf(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

// Returns false, and copies nothing, unless the text has exactly the array's size.
template <size_t kSize>
bool CopyExactly(std::string_view text, std::array<uint8_t, kSize>* out) {
  if (text.size() != kSize) return false;
  std::memcpy(out->data(), text.data(), kSize);
  return true;
}

}  // namespace sotto::internal

#endif  // SOTTO_GOSSIP_BASE_BYTES_H_
