#include "cmd/sotto/vip/interfaces.h"

#include <net/if.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <optional>

#include "cmd/sotto/vip/netlink.h"
#include "gossip/base/socket_address.h"
#include "gossip/server/config/address_flags.h"
#include "sotto/endpoint_text.h"

namespace sotto::cli {
namespace {

// IFF_LOWER_UP, which <net/if.h> lacks. IFF_RUNNING can follow it a second late.
constexpr unsigned kCarrierFlag = 1U << 16;

VirtualAddress AddressOfEntry(const InterfaceEntry& entry) {
  const auto bytes_of = [&entry](const std::optional<Endpoint>& ip) {
    if (!ip) return std::vector<uint8_t>();
    return std::vector<uint8_t>(ip->ip.end() - (entry.family == AF_INET ? 4 : 16), ip->ip.end());
  };
  int prefix = 0;
  for (const uint8_t byte : bytes_of(entry.netmask)) prefix += std::popcount(byte);
  return {"", bytes_of(entry.ip), static_cast<uint8_t>(prefix), entry.device()};
}

}  // namespace

bool IsConfiguredAsVirtual(const VirtualAddress& address) {
  return std::ranges::any_of(ReadFlaggedAddresses().virtual_ips, [&](const Endpoint& ip) {
    return IsV4(ip) != address.is_v6() &&
           std::equal(address.bytes.rbegin(), address.bytes.rend(), ip.ip.rbegin());
  });
}

absl::StatusOr<HostInterfaces> HostInterfaces::Read() {
  const std::optional<std::vector<InterfaceEntry>> entries = ListInterfaces();
  if (!entries) return VipStatus(errno, "list the network devices");
  HostInterfaces host;
  for (const InterfaceEntry& entry : *entries) {
    Device& device = host.devices[entry.label];
    device.has_carrier = (entry.flags & kCarrierFlag) != 0;
    device.has_arp = (entry.flags & IFF_NOARP) == 0;
    if (entry.ip) host.addresses.push_back(AddressOfEntry(entry));
    if (entry.family != AF_PACKET) continue;
    device.index = entry.index;
    device.mac = entry.mac;
  }
  return host;
}

bool HostInterfaces::Has(const VirtualAddress& address) const {
  return std::ranges::any_of(addresses,
                             [&](const auto& other) { return address.ConflictsWith(other); });
}

bool HostInterfaces::DisplacesOwnAddress(const VirtualAddress& address) const {
  const auto is_in_subnet = [&](const auto& other) { return address.SharesSubnetWith(other); };
  const auto primary = std::ranges::find_if(addresses, is_in_subnet);
  if (address.is_v6() || primary == addresses.end() || primary->bytes != address.bytes)
    return false;
  return std::any_of(primary + 1, addresses.end(), [&](const auto& other) {
    return is_in_subnet(other) && !IsConfiguredAsVirtual(other);
  });
}

}  // namespace sotto::cli
