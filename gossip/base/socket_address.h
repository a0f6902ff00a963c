// Converts between Endpoint and the kernel's socket addresses, and lists the host's interfaces.
//
// An IPv4-mapped Endpoint stands for an AF_INET address. An Endpoint has no IPv6 scope id.
// Threads: any. Errors: as for the system call, so a failure leaves errno set.
#ifndef SOTTO_GOSSIP_BASE_SOCKET_ADDRESS_H_
#define SOTTO_GOSSIP_BASE_SOCKET_ADDRESS_H_

#include <netinet/in.h>
#include <sys/socket.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "gossip/base/descriptor.h"
#include "sotto/member.h"

namespace sotto {

// Nothing for null, or for a family other than AF_INET and AF_INET6.
std::optional<Endpoint> FromSockaddr(const sockaddr* address);
sockaddr_in ToSockaddrV4(const Endpoint& endpoint);
sockaddr_in6 ToSockaddrV6(const Endpoint& endpoint);  // IPv4 stays mapped

// A close-on-exec socket of the endpoint's family.
Descriptor OpenSocketFor(const Endpoint& endpoint, int type);
// These return the result of connect(2) or bind(2). The path of a Unix socket is cut to 107 bytes.
int ConnectSocket(int fd, const Endpoint& endpoint);
int ConnectSocket(int fd, const std::string& path);
int BindSocket(int fd, const Endpoint& endpoint);
int BindSocket(int fd, const std::string& path);

std::optional<Endpoint> LocalEndpoint(int fd);
std::optional<Endpoint> PeerEndpoint(int fd);

std::string JoinEndpoints(const std::vector<Endpoint>& endpoints, const char* separator);

// One entry of getifaddrs(3): a device or one of its addresses.
struct InterfaceEntry {
  std::string label;   // "eth0", or "eth0:1" for an alias
  unsigned flags = 0;  // IFF_UP and others
  int family = AF_UNSPEC;
  std::optional<Endpoint> ip, netmask;  // for AF_INET and AF_INET6
  int index = 0;                        // for AF_PACKET
  std::vector<uint8_t> mac;             // for AF_PACKET, if it is an Ethernet device

  std::string device() const { return label.substr(0, label.find(':')); }
};

// In the kernel's order, including the interfaces that are down.
std::optional<std::vector<InterfaceEntry>> ListInterfaces();

}  // namespace sotto

#endif  // SOTTO_GOSSIP_BASE_SOCKET_ADDRESS_H_
