#include "cmd/sotto/vip/neighbours.h"

#include <arpa/inet.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <iterator>

#include "cmd/sotto/vip/netlink.h"

namespace sotto::cli {
namespace {

constexpr int kNeighbourPacketsPerRead = 1024;  // a flood must not delay a renewal

bool SetIpv6Option(const Descriptor& icmp, int option, int value) {
  return setsockopt(icmp.get(), IPPROTO_IPV6, option, &value, sizeof value) == 0;
}

bool PrepareForNeighbourDiscovery(const Descriptor& icmp) {
  return icmp.ok() && SetIpv6Option(icmp, IPV6_MULTICAST_HOPS, 255) &&
         SetIpv6Option(icmp, IPV6_MULTICAST_LOOP, 0);
}

// The functions that send return an errno value.
template <typename Packet, typename Target>
int SendToLink(const Descriptor& from, const Packet& packet, const Target& target) {
  const auto* const to = reinterpret_cast<const sockaddr*>(&target);
  return sendto(from.get(), &packet, sizeof packet, MSG_DONTWAIT, to, sizeof target) < 0 ? errno
                                                                                         : 0;
}

int SendArpRequest(const Descriptor& arp, const std::vector<uint8_t>& sender_ip,
                   const VirtualAddress& address, const HostInterfaces::Device& device) {
  ether_arp packet{};
  packet.ea_hdr = {htons(ARPHRD_ETHER), htons(ETHERTYPE_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)};
  std::ranges::copy(device.mac, packet.arp_sha);
  std::ranges::copy(sender_ip, packet.arp_spa);
  std::ranges::copy(address.bytes, packet.arp_tpa);
  sockaddr_ll broadcast{.sll_family = AF_PACKET,
                        .sll_protocol = htons(ETHERTYPE_ARP),
                        .sll_ifindex = device.index,
                        .sll_halen = ETH_ALEN};
  std::fill_n(broadcast.sll_addr, ETH_ALEN, 0xff);
  return SendToLink(arp, packet, broadcast);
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
  const bool is_ready =
      PrepareForNeighbourDiscovery(icmp) &&
      bind(icmp.get(), reinterpret_cast<const sockaddr*>(&source), sizeof source) == 0;
  return is_ready ? SendToLink(icmp, packet, all_nodes) : errno;
}

int ProbeV4(Descriptor& arp, const VirtualAddress& address, const HostInterfaces::Device& device) {
  if (!arp.ok())
    arp = Descriptor(socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, htons(ETHERTYPE_ARP)));
  return arp.ok() ? SendArpRequest(arp, {0, 0, 0, 0}, address, device) : errno;
}

int ProbeV6(Descriptor& icmp, const VirtualAddress& address, const HostInterfaces::Device& device) {
  if (!icmp.ok()) {
    Descriptor opened(socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMPV6));
    icmp6_filter filter{};
    ICMP6_FILTER_SETBLOCKALL(&filter);
    ICMP6_FILTER_SETPASS(ND_NEIGHBOR_ADVERT, &filter);
    const bool is_ready =
        PrepareForNeighbourDiscovery(opened) && SetIpv6Option(opened, IPV6_RECVPKTINFO, 1) &&
        setsockopt(opened.get(), IPPROTO_ICMPV6, ICMP6_FILTER, &filter, sizeof filter) == 0;
    if (!is_ready) return errno;
    icmp = std::move(opened);
  }
  struct {
    nd_neighbor_solicit solicit{};
    nd_opt_hdr option{ND_OPT_SOURCE_LINKADDR, 1};
    uint8_t mac[ETH_ALEN]{};
  } packet;
  packet.solicit.nd_ns_type = ND_NEIGHBOR_SOLICIT;
  std::ranges::copy(address.bytes, packet.solicit.nd_ns_target.s6_addr);
  std::ranges::copy(device.mac, packet.mac);
  sockaddr_in6 solicited_node{.sin6_family = AF_INET6,
                              .sin6_scope_id = static_cast<uint32_t>(device.index)};
  inet_pton(AF_INET6, "ff02::1:ff00:0", &solicited_node.sin6_addr);
  std::copy_n(address.bytes.rbegin(), 3, std::rbegin(solicited_node.sin6_addr.s6_addr));
  return SendToLink(icmp, packet, solicited_node);
}

void ReadArpAnswers(const Descriptor& arp, const HostInterfaces& host,
                    AddressProber::Answers& answers) {
  for (int i = 0; i < kNeighbourPacketsPerRead; ++i) {
    ether_arp packet{};
    sockaddr_ll from{};
    socklen_t from_size = sizeof from;
    const ssize_t size = recvfrom(arp.get(), &packet, sizeof packet, MSG_DONTWAIT,
                                  reinterpret_cast<sockaddr*>(&from), &from_size);
    if (size < 0) return;
    // Linux answers for its addresses on every device, so a second device on the link answers too.
    const bool is_own = std::ranges::any_of(host.devices, [&packet](const auto& entry) {
      return std::ranges::equal(entry.second.mac, packet.arp_sha);
    });
    // The frames of other VLANs arrive as PACKET_OTHERHOST.
    if (size != sizeof packet || is_own || from.sll_pkttype == PACKET_OTHERHOST) continue;
    answers.emplace(from.sll_ifindex,
                    std::vector(std::begin(packet.arp_spa), std::end(packet.arp_spa)));
  }
}

void ReadNeighbourAdverts(const Descriptor& icmp, AddressProber::Answers& answers) {
  for (int i = 0; i < kNeighbourPacketsPerRead; ++i) {
    nd_neighbor_advert advert{};
    iovec data{&advert, sizeof advert};
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in6_pktinfo))> control{};
    msghdr message{.msg_iov = &data,
                   .msg_iovlen = 1,
                   .msg_control = control.data(),
                   .msg_controllen = control.size()};
    const ssize_t size = recvmsg(icmp.get(), &message, MSG_DONTWAIT);
    if (size < 0) return;
    const cmsghdr* const header = CMSG_FIRSTHDR(&message);
    if (size != sizeof advert || header == nullptr) continue;
    in6_pktinfo arrival{};
    std::memcpy(&arrival, CMSG_DATA(header), sizeof arrival);
    const auto& target = advert.nd_na_target.s6_addr;
    answers.emplace(static_cast<int>(arrival.ipi6_ifindex),
                    std::vector(std::begin(target), std::end(target)));
  }
}

}  // namespace

absl::Status AddressAnnouncer::Open() {
  arp_ = Descriptor(socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0));  // it receives nothing
  return VipStatus(arp_.ok() ? 0 : errno, "open a socket for announcements");
}

absl::Status AddressAnnouncer::Announce(const VirtualAddress& address,
                                        const HostInterfaces::Device& device) const {
  if (device.mac.empty()) return absl::OkStatus();
  return VipStatus(address.is_v6() ? AnnounceV6(address, device)
                                   : SendArpRequest(arp_, address.bytes, address, device),
                   "announce " + address.ip);
}

absl::Status AddressProber::Probe(const VirtualAddress& address,
                                  const HostInterfaces::Device& device) {
  const int error =
      address.is_v6() ? ProbeV6(icmp_, address, device) : ProbeV4(arp_, address, device);
  return VipStatus(error, "probe for " + address.ip + " on " + address.device);
}

AddressProber::Answers AddressProber::TakeAnswers(const HostInterfaces& host) const {
  Answers answers;
  if (arp_.ok()) ReadArpAnswers(arp_, host, answers);
  if (icmp_.ok()) ReadNeighbourAdverts(icmp_, answers);
  return answers;
}

}  // namespace sotto::cli
