// CRC-32 as in Ethernet: any single flipped bit and any burst of up to 32 bits is noticed.
// It guards files against disks, not against people.
#ifndef SOTTO_GOSSIP_BASE_CRC32_H_
#define SOTTO_GOSSIP_BASE_CRC32_H_

#include <array>
#include <cstdint>
#include <string_view>

namespace sotto {

inline uint32_t Crc32(std::string_view bytes) {
  static constexpr std::array<uint32_t, 256> kTable = [] {
    std::array<uint32_t, 256> table{};
    for (uint32_t byte = 0; byte < table.size(); ++byte) {
      uint32_t crc = byte;
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? 0xedb88320u : 0u);
      table[byte] = crc;
    }
    return table;
  }();
  uint32_t crc = 0xffffffffu;
  for (const char c : bytes) crc = (crc >> 8) ^ kTable[(crc ^ static_cast<uint8_t>(c)) & 0xff];
  return ~crc;
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_CRC32_H_
