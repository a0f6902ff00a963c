#include "gossip/base/socket_address.h"

#include <ifaddrs.h>
#include <net/ethernet.h>
#include <net/if_arp.h>
#include <netpacket/packet.h>
#include <sys/un.h>

#include <cstring>

#include "absl/strings/str_join.h"
#include "sotto/endpoint_text.h"

namespace sotto {
namespace {

using AddressCall = int (*)(int, const sockaddr*, socklen_t);

template <typename Address>
int CallWithAddress(AddressCall call, int fd, const Address& address) {
  return call(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

int CallWithEndpoint(AddressCall call, int fd, const Endpoint& endpoint) {
  return IsV4(endpoint) ? CallWithAddress(call, fd, ToSockaddrV4(endpoint))
                        : CallWithAddress(call, fd, ToSockaddrV6(endpoint));
}

int CallWithPath(AddressCall call, int fd, const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  return CallWithAddress(call, fd, address);
}

std::optional<Endpoint> ReadSocketName(int (*call)(int, sockaddr*, socklen_t*), int fd) {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;
  auto* const address = reinterpret_cast<sockaddr*>(&storage);
  return call(fd, address, &size) == 0 ? FromSockaddr(address) : std::nullopt;
}

}  // namespace

std::optional<Endpoint> FromSockaddr(const sockaddr* address) {
  if (address == nullptr) return std::nullopt;
  Endpoint endpoint;
  if (address->sa_family == AF_INET) {
    sockaddr_in v4{};
    std::memcpy(&v4, address, sizeof v4);
    endpoint.ip[10] = endpoint.ip[11] = 0xff;
    std::memcpy(endpoint.ip.data() + 12, &v4.sin_addr, 4);
    endpoint.port = ntohs(v4.sin_port);
    return endpoint;
  }
  if (address->sa_family != AF_INET6) return std::nullopt;
  sockaddr_in6 v6{};
  std::memcpy(&v6, address, sizeof v6);
  std::memcpy(endpoint.ip.data(), &v6.sin6_addr, 16);
  endpoint.port = ntohs(v6.sin6_port);
  return endpoint;
}

sockaddr_in ToSockaddrV4(const Endpoint& endpoint) {
  sockaddr_in address{.sin_family = AF_INET, .sin_port = htons(endpoint.port)};
  std::memcpy(&address.sin_addr, endpoint.ip.data() + 12, 4);
  return address;
}

sockaddr_in6 ToSockaddrV6(const Endpoint& endpoint) {
  sockaddr_in6 address{.sin6_family = AF_INET6, .sin6_port = htons(endpoint.port)};
  std::memcpy(&address.sin6_addr, endpoint.ip.data(), 16);
  return address;
}

Descriptor OpenSocketFor(const Endpoint& endpoint, int type) {
  return Descriptor(socket(IsV4(endpoint) ? AF_INET : AF_INET6, type | SOCK_CLOEXEC, 0));
}

int ConnectSocket(int fd, const Endpoint& endpoint) {
  return CallWithEndpoint(::connect, fd, endpoint);
}

int ConnectSocket(int fd, const std::string& path) { return CallWithPath(::connect, fd, path); }
int BindSocket(int fd, const Endpoint& endpoint) { return CallWithEndpoint(::bind, fd, endpoint); }
int BindSocket(int fd, const std::string& path) { return CallWithPath(::bind, fd, path); }

std::optional<Endpoint> LocalEndpoint(int fd) { return ReadSocketName(::getsockname, fd); }
std::optional<Endpoint> PeerEndpoint(int fd) { return ReadSocketName(::getpeername, fd); }

std::string JoinEndpoints(const std::vector<Endpoint>& endpoints, const char* separator) {
  return absl::StrJoin(endpoints, separator, [](std::string* out, const Endpoint& endpoint) {
    out->append(ToString(endpoint));
  });
}

std::optional<std::vector<InterfaceEntry>> ListInterfaces() {
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return std::nullopt;
  std::vector<InterfaceEntry> entries;
  for (const ifaddrs* at = list; at != nullptr; at = at->ifa_next) {
    InterfaceEntry& entry = entries.emplace_back(InterfaceEntry{at->ifa_name, at->ifa_flags});
    if (at->ifa_addr == nullptr) continue;
    entry.family = at->ifa_addr->sa_family;
    entry.ip = FromSockaddr(at->ifa_addr);
    entry.netmask = FromSockaddr(at->ifa_netmask);
    if (entry.family != AF_PACKET) continue;
    const auto* const link = reinterpret_cast<const sockaddr_ll*>(at->ifa_addr);
    entry.index = link->sll_ifindex;
    if (link->sll_hatype == ARPHRD_ETHER)
      entry.mac.assign(link->sll_addr, link->sll_addr + ETH_ALEN);
  }
  freeifaddrs(list);
  return entries;
}

}  // namespace sotto
