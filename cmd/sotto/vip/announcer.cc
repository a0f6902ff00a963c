#include "cmd/sotto/vip/announcer.h"

#include <arpa/inet.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <fstream>

#include "cmd/sotto/vip/netlink.h"

namespace sotto::cli {
namespace {

// These functions return an errno value.
template <typename Packet, typename Target>
int SendAnnouncement(const Descriptor& from, const Packet& packet, const Target& target) {
  const auto* const to = reinterpret_cast<const sockaddr*>(&target);
  return sendto(from.get(), &packet, sizeof packet, MSG_DONTWAIT, to, sizeof target) < 0 ? errno
                                                                                         : 0;
}

int AnnounceV4(const Descriptor& arp, const VirtualAddress& address,
               const HostInterfaces::Device& device) {
  ether_arp packet{};
  packet.ea_hdr = {htons(ARPHRD_ETHER), htons(ETHERTYPE_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)};
  std::ranges::copy(device.mac, packet.arp_sha);
  std::ranges::copy(address.bytes, packet.arp_spa);
  std::ranges::copy(address.bytes, packet.arp_tpa);
  sockaddr_ll broadcast{.sll_family = AF_PACKET,
                        .sll_protocol = htons(ETHERTYPE_ARP),
                        .sll_ifindex = device.index,
                        .sll_halen = ETH_ALEN};
  std::fill_n(broadcast.sll_addr, ETH_ALEN, 0xff);
  return SendAnnouncement(arp, packet, broadcast);
}

int AnnounceV6(const VirtualAddress& address, const HostInterfaces::Device& device) {
  struct {
    nd_neighbor_advert advert{};
    nd_opt_hdr option{ND_OPT_TARGET_LINKADDR, 1};
    uint8_t mac[ETH_ALEN]{};
  } packet;
  // Without the router flag, neighbours stop using a router as their gateway.
  int forwards = 0;
  std::ifstream("/proc/sys/net/ipv6/conf/" + address.device + "/forwarding") >> forwards;
  packet.advert.nd_na_type = ND_NEIGHBOR_ADVERT;
  packet.advert.nd_na_flags_reserved = ND_NA_FLAG_OVERRIDE;
  if (forwards != 0) packet.advert.nd_na_flags_reserved |= ND_NA_FLAG_ROUTER;
  std::ranges::copy(address.bytes, packet.advert.nd_na_target.s6_addr);
  std::ranges::copy(device.mac, packet.mac);
  const sockaddr_in6 source{.sin6_family = AF_INET6,
                            .sin6_addr = packet.advert.nd_na_target,
                            .sin6_scope_id = static_cast<uint32_t>(device.index)};
  sockaddr_in6 all_nodes = source;
  inet_pton(AF_INET6, "ff02::1", &all_nodes.sin6_addr);
  const Descriptor icmp(socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6));
  const auto set = [&](int option, int value) {
    return setsockopt(icmp.get(), IPPROTO_IPV6, option, &value, sizeof value) == 0;
  };
  const bool is_ready =
      icmp.ok() && set(IPV6_MULTICAST_HOPS, 255) && set(IPV6_MULTICAST_LOOP, 0) &&
      bind(icmp.get(), reinterpret_cast<const sockaddr*>(&source), sizeof source) == 0;
  return is_ready ? SendAnnouncement(icmp, packet, all_nodes) : errno;
}

}  // namespace

absl::Status AddressAnnouncer::Open() {
  arp_ = Descriptor(socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0));  // it receives nothing
  return VipStatus(arp_.ok() ? 0 : errno, "open a socket for announcements");
}

absl::Status AddressAnnouncer::Announce(const VirtualAddress& address,
                                        const HostInterfaces::Device& device) const {
  if (device.mac.empty()) return absl::OkStatus();
  return VipStatus(
      address.is_v6() ? AnnounceV6(address, device) : AnnounceV4(arp_, address, device),
      "announce " + address.ip);
}

}  // namespace sotto::cli
