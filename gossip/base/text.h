// Formats bytes and counts for messages, names and files.
#ifndef SOTTO_GOSSIP_BASE_TEXT_H_
#define SOTTO_GOSSIP_BASE_TEXT_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "absl/strings/escaping.h"

namespace sotto {

// Lower case, two digits for each byte.
inline std::string Hex(std::span<const uint8_t> bytes) {
  return absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

// "1 member", "2 members".
inline std::string Plural(uint64_t count, std::string_view noun) {
  return std::to_string(count) + " " + std::string(noun) + (count == 1 ? "" : "s");
}

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_TEXT_H_
