// Views text as bytes. The view borrows the text.
#ifndef SOTTO_GOSSIP_BASE_BYTES_H_
#define SOTTO_GOSSIP_BASE_BYTES_H_

#include <cstdint>
#include <span>
#include <string_view>

namespace sotto::internal {

inline std::span<const uint8_t> BytesOf(std::string_view text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

}  // namespace sotto::internal

#endif  // SOTTO_GOSSIP_BASE_BYTES_H_
