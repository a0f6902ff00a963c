// A virtual IP address on a device, as given on the command line.
//
// Plain data.
#ifndef SOTTO_CMD_SOTTO_VIP_ADDRESS_H_
#define SOTTO_CMD_SOTTO_VIP_ADDRESS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace sotto::cli {

struct VirtualAddress {
  // ADDRESS[/PREFIX]@DEVICE. Returns nothing unless it is a unicast address.
  static std::optional<VirtualAddress> Parse(const std::string& text);
  bool is_v6() const { return bytes.size() == 16; }
  bool is_link_local() const;
  // The form in which hosts compare addresses.
  std::string CanonicalIp() const;
  // A link-local address belongs to its device. Any other belongs to the whole host.
  bool ConflictsWith(const VirtualAddress& other) const;
  // Whether the device, the prefix length and the network are equal.
  bool SharesSubnetWith(const VirtualAddress& other) const;
  bool operator==(const VirtualAddress&) const = default;

  std::string ip;
  std::vector<uint8_t> bytes;  // 4 or 16
  uint8_t prefix = 0;
  std::string device;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_ADDRESS_H_
