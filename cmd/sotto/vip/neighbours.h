// ARP (RFC 5227) and neighbour discovery (RFC 4861) for virtual addresses: announcements that an
// address has moved here, and probes for another host that has it.
//
// Threads: one. Errors: VIP_FAILED.
#ifndef SOTTO_CMD_SOTTO_VIP_NEIGHBOURS_H_
#define SOTTO_CMD_SOTTO_VIP_NEIGHBOURS_H_

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "cmd/sotto/vip/address.h"
#include "cmd/sotto/vip/interfaces.h"
#include "gossip/base/descriptor.h"

namespace sotto::cli {

class AddressAnnouncer {
 public:
  // Needs CAP_NET_RAW.
  absl::Status Open();
  // Does nothing on a device that is not Ethernet.
  absl::Status Announce(const VirtualAddress& address, const HostInterfaces::Device& device) const;

 private:
  Descriptor arp_;  // it stays open, because closing a packet socket is slow
};

// It never blocks. It opens its sockets at the first probe, because most hosts never send one.
class AddressProber {
 public:
  using Answers = std::set<std::pair<int, std::vector<uint8_t>>>;  // device index and address

  static bool Supports(const HostInterfaces::Device& device) {
    return device.has_arp && !device.mac.empty();
  }
  // It also works while this host has the address, and does not attract the address's traffic.
  absl::Status Probe(const VirtualAddress& address, const HostInterfaces::Device& device);
  // The addresses that other hosts have claimed since the last call.
  Answers TakeAnswers(const HostInterfaces& host) const;

 private:
  Descriptor arp_;
  Descriptor icmp_;
};

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_NEIGHBOURS_H_
