#include "gossip/server/config/address_flags.h"

#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <span>

#include "gossip/base/descriptor.h"

namespace sotto {
namespace {

using Bytes = std::span<const uint8_t>;

constexpr size_t kReplyBytesMax = size_t{32} << 10;
constexpr uint32_t kVirtualLifetimeMaxS = 60;  // the longest TTL of a lease

// Netlink pads every record to four bytes.
Bytes After(Bytes bytes, size_t length) {
  return bytes.subspan(std::min(bytes.size(), (length + 3) / 4 * 4));
}

template <typename Header>
bool ReadHeader(Bytes bytes, Header* header) {
  if (bytes.size() < sizeof(Header)) return false;
  std::memcpy(header, bytes.data(), sizeof(Header));
  return true;
}

void AddAddress(Bytes message, FlaggedAddresses* out) {
  ifaddrmsg info{};
  if (!ReadHeader(message, &info)) return;
  const bool is_ipv6 = info.ifa_family == AF_INET6;
  const size_t size = is_ipv6 ? 16 : 4;
  Endpoint ip{};
  if (!is_ipv6) ip.ip[10] = ip.ip[11] = 0xff;
  bool has_local = false;  // on a point-to-point link, IFA_ADDRESS is the peer's address
  bool expires_soon = false;
  rtattr field{};
  for (Bytes rest = After(message, sizeof info); ReadHeader(rest, &field);
       rest = After(rest, field.rta_len)) {
    if (field.rta_len < sizeof field || field.rta_len > rest.size()) return;
    if (ifa_cacheinfo lifetimes{};
        field.rta_type == IFA_CACHEINFO && ReadHeader(rest.subspan(sizeof field), &lifetimes)) {
      expires_soon = lifetimes.ifa_valid <= kVirtualLifetimeMaxS;
    }
    const bool is_own =
        field.rta_type == IFA_LOCAL || (field.rta_type == IFA_ADDRESS && !has_local);
    if (!is_own || field.rta_len != sizeof field + size) continue;
    std::memcpy(ip.ip.data() + ip.ip.size() - size, rest.data() + sizeof field, size);
    has_local = field.rta_type == IFA_LOCAL;
  }
  // For IPv4, the bit of IFA_F_TEMPORARY marks a secondary address.
  const int short_lived = IFA_F_DEPRECATED | (is_ipv6 ? IFA_F_TEMPORARY : 0);
  if ((info.ifa_flags & short_lived) != 0) out->short_lived.push_back(ip);
  if ((info.ifa_flags & IFA_F_DEPRECATED) != 0 && expires_soon) out->virtual_ips.push_back(ip);
  if ((info.ifa_flags & (IFA_F_TENTATIVE | IFA_F_DADFAILED)) != 0) out->tentative.push_back(ip);
}

}  // namespace

FlaggedAddresses ReadFlaggedAddresses() {
  FlaggedAddresses out;
  const Descriptor kernel(socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE));
  struct {
    nlmsghdr header;
    ifaddrmsg body;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = RTM_GETADDR;
  request.header.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
  if (!kernel.ok() || send(kernel.get(), &request, sizeof request, 0) < 0) return out;
  std::vector<uint8_t> buffer(kReplyBytesMax);
  while (true) {
    // The kernel queues the next part of a dump before the previous call returns.
    const ssize_t size = recv(kernel.get(), buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (size <= 0) return out;
    nlmsghdr header{};
    for (Bytes rest(buffer.data(), static_cast<size_t>(size)); ReadHeader(rest, &header);
         rest = After(rest, header.nlmsg_len)) {
      const bool is_whole = header.nlmsg_len >= sizeof header && header.nlmsg_len <= rest.size();
      if (!is_whole || header.nlmsg_type != RTM_NEWADDR) return out;
      AddAddress(After(rest.first(header.nlmsg_len), sizeof header), &out);
    }
  }
}

}  // namespace sotto
