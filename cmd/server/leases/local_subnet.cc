#include "cmd/server/leases/local_subnet.h"

#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "absl/cleanup/cleanup.h"

namespace sotto {
namespace {

// In the form of Endpoint::ip. `padding` fills the first ten bytes of an IPv4 value.
std::array<uint8_t, 16> MappedBytes(const sockaddr* address, uint8_t padding) {
  std::array<uint8_t, 16> bytes{};
  if (address->sa_family == AF_INET6) {
    std::memcpy(bytes.data(), &reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr, 16);
    return bytes;
  }
  bytes.fill(padding);
  bytes[10] = bytes[11] = 0xff;
  std::memcpy(&bytes[12], &reinterpret_cast<const sockaddr_in*>(address)->sin_addr, 4);
  return bytes;
}

bool SubnetContains(const ifaddrs& device, const Endpoint& address) {
  if (!device.ifa_addr || !device.ifa_netmask || (device.ifa_flags & IFF_NOARP) != 0) return false;
  const int family = device.ifa_addr->sa_family;
  if (family != AF_INET && family != AF_INET6) return false;
  const auto own = MappedBytes(device.ifa_addr, 0), mask = MappedBytes(device.ifa_netmask, 0xff);
  for (size_t i = 0; i < own.size(); ++i) {
    if (((own[i] ^ address.ip[i]) & mask[i]) != 0) return false;
  }
  return true;
}

}  // namespace

std::set<std::string> DevicesInSubnetOf(std::span<const Endpoint> addresses) {
  ifaddrs* devices = nullptr;
  if (getifaddrs(&devices) != 0) return {};
  const absl::Cleanup release = [devices] { freeifaddrs(devices); };
  std::set<std::string> names;
  for (const ifaddrs* device = devices; device != nullptr; device = device->ifa_next) {
    const std::string label = device->ifa_name;  // such as eth0:1
    for (const Endpoint& address : addresses) {
      if (SubnetContains(*device, address)) names.insert(label.substr(0, label.find(':')));
    }
  }
  return names;
}

}  // namespace sotto
