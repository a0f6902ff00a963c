#include "cmd/sotto/vip/address.h"

#include <arpa/inet.h>
#include <net/if.h>

#include <array>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"

namespace sotto::cli {

std::optional<VirtualAddress> VirtualAddress::Parse(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, '@');
  if (parts.size() != 2 || parts[1].empty() || parts[1].size() >= IFNAMSIZ) return std::nullopt;
  if (parts[1].find_first_of(":/") != std::string::npos) return std::nullopt;  // such as a label
  const std::vector<std::string> cidr = absl::StrSplit(parts[0], absl::MaxSplits('/', 1));
  const bool is_v6 = cidr[0].find(':') != std::string::npos;
  std::vector<uint8_t> bytes(is_v6 ? 16 : 4);
  if (inet_pton(is_v6 ? AF_INET6 : AF_INET, cidr[0].c_str(), bytes.data()) != 1) return {};
  const bool is_unicast =
      bytes[0] != 0 && (is_v6 ? bytes[0] != 0xff : bytes[0] != 127 && bytes[0] < 224);
  size_t prefix = bytes.size() * 8;
  if (cidr.size() == 2 && !absl::SimpleAtoi(cidr[1], &prefix)) return std::nullopt;
  if (!is_unicast || prefix == 0 || prefix > bytes.size() * 8) return std::nullopt;
  return VirtualAddress{cidr[0], bytes, static_cast<uint8_t>(prefix), parts[1]};
}

bool VirtualAddress::is_link_local() const {
  return is_v6() ? bytes[0] == 0xfe && (bytes[1] & 0xc0) == 0x80
                 : bytes[0] == 169 && bytes[1] == 254;
}

std::string VirtualAddress::CanonicalIp() const {
  std::array<char, INET6_ADDRSTRLEN> text{};
  inet_ntop(is_v6() ? AF_INET6 : AF_INET, bytes.data(), text.data(), text.size());
  return text.data();
}

bool VirtualAddress::ConflictsWith(const VirtualAddress& other) const {
  return bytes == other.bytes && (!is_link_local() || device == other.device);
}

bool VirtualAddress::SharesSubnetWith(const VirtualAddress& other) const {
  if (device != other.device || prefix != other.prefix || is_v6() != other.is_v6()) return false;
  for (size_t bit = 0; bit < prefix; ++bit) {
    if (((bytes[bit / 8] ^ other.bytes[bit / 8]) & (0x80 >> bit % 8)) != 0) return false;
  }
  return true;
}

}  // namespace sotto::cli
