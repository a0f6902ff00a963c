#include "cmd/sotto/vip/interfaces.h"

#include <ifaddrs.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <netpacket/packet.h>

#include <cerrno>
#include <memory>

#include "cmd/sotto/vip/netlink.h"

namespace sotto::cli {
namespace {

// IFF_LOWER_UP, which <net/if.h> lacks. IFF_RUNNING can follow it a second late.
constexpr unsigned kCarrierFlag = 1U << 16;

std::vector<uint8_t> RawBytes(const void* data, size_t size) {
  const auto* const first = static_cast<const uint8_t*>(data);
  return {first, first + size};
}

}  // namespace

absl::StatusOr<HostInterfaces> HostInterfaces::Read() {
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) return VipStatus(errno, "list the network devices");
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(first, freeifaddrs);
  HostInterfaces host;
  for (const ifaddrs* entry = first; entry != nullptr; entry = entry->ifa_next) {
    Device& device = host.devices[entry->ifa_name];
    device.has_carrier = (entry->ifa_flags & kCarrierFlag) != 0;
    const sockaddr* const any = entry->ifa_addr;
    if (any == nullptr) continue;
    if (any->sa_family == AF_INET) {
      host.addresses.insert(RawBytes(&reinterpret_cast<const sockaddr_in*>(any)->sin_addr, 4));
    } else if (any->sa_family == AF_INET6) {
      host.addresses.insert(RawBytes(&reinterpret_cast<const sockaddr_in6*>(any)->sin6_addr, 16));
    } else if (any->sa_family == AF_PACKET) {
      const auto* const link = reinterpret_cast<const sockaddr_ll*>(any);
      device.index = link->sll_ifindex;
      if (link->sll_hatype == ARPHRD_ETHER) device.mac = RawBytes(link->sll_addr, ETH_ALEN);
    }
  }
  return host;
}

}  // namespace sotto::cli
