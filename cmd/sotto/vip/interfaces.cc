#include "cmd/sotto/vip/interfaces.h"

#include <ifaddrs.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <netpacket/packet.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <memory>

#include "cmd/config/address_flags.h"
#include "cmd/sotto/vip/netlink.h"
#include "gossip/base/endpoint_text.h"

namespace sotto::cli {
namespace {

// IFF_LOWER_UP, which <net/if.h> lacks. IFF_RUNNING can follow it a second late.
constexpr unsigned kCarrierFlag = 1U << 16;

std::vector<uint8_t> RawBytes(const void* data, size_t size) {
  const auto* const first = static_cast<const uint8_t*>(data);
  return {first, first + size};
}

std::vector<uint8_t> IpBytes(const sockaddr* any) {
  if (any == nullptr) return {};
  return any->sa_family == AF_INET
             ? RawBytes(&reinterpret_cast<const sockaddr_in*>(any)->sin_addr, 4)
             : RawBytes(&reinterpret_cast<const sockaddr_in6*>(any)->sin6_addr, 16);
}

VirtualAddress AddressOfEntry(const ifaddrs& entry) {
  int prefix = 0;
  for (const uint8_t byte : IpBytes(entry.ifa_netmask)) prefix += std::popcount(byte);
  const std::string label = entry.ifa_name;  // such as eth0:1
  return {"", IpBytes(entry.ifa_addr), static_cast<uint8_t>(prefix),
          label.substr(0, label.find(':'))};
}

}  // namespace

bool IsConfiguredAsVirtual(const VirtualAddress& address) {
  return std::ranges::any_of(ReadFlaggedAddresses().virtual_ips, [&](const Endpoint& ip) {
    return IsV4(ip) != address.is_v6() &&
           std::equal(address.bytes.rbegin(), address.bytes.rend(), ip.ip.rbegin());
  });
}

absl::StatusOr<HostInterfaces> HostInterfaces::Read() {
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return VipStatus(errno, "list the network devices");
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(first, freeifaddrs);
  HostInterfaces host;
  for (const ifaddrs* entry = first; entry != nullptr; entry = entry->ifa_next) {
    Device& device = host.devices[entry->ifa_name];
    device.has_carrier = (entry->ifa_flags & kCarrierFlag) != 0;
    device.has_arp = (entry->ifa_flags & IFF_NOARP) == 0;
    const sockaddr* const any = entry->ifa_addr;
    if (any == nullptr) continue;
    if (any->sa_family == AF_INET || any->sa_family == AF_INET6) {
      host.addresses.push_back(AddressOfEntry(*entry));
    } else if (any->sa_family == AF_PACKET) {
      const auto* const link = reinterpret_cast<const sockaddr_ll*>(any);
      device.index = link->sll_ifindex;
      if (link->sll_hatype == ARPHRD_ETHER) device.mac = RawBytes(link->sll_addr, ETH_ALEN);
    }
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
