// A snapshot of this host's network devices and addresses.
//
// Threads: any. Errors: VIP_FAILED.
#ifndef SOTTO_CMD_SOTTO_VIP_INTERFACES_H_
#define SOTTO_CMD_SOTTO_VIP_INTERFACES_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/vip/address.h"

namespace sotto::cli {

struct HostInterfaces {
  struct Device {
    int index = 0;
    bool has_carrier = false;
    bool has_arp = false;      // or neighbour discovery
    std::vector<uint8_t> mac;  // empty unless it is an Ethernet device
  };

  static absl::StatusOr<HostInterfaces> Read();

  bool Has(const VirtualAddress& address) const;
  // Whether this IPv4 address precedes one of the host's own in its subnet. The first address is
  // the primary one, which outgoing connections use as their source.
  bool DisplacesOwnAddress(const VirtualAddress& address) const;

  std::map<std::string, Device> devices;
  std::vector<VirtualAddress> addresses;  // all of them, in the kernel's order and without `ip`
};

// Whether this host has the address with the lifetimes that `sotto vip` sets.
bool IsConfiguredAsVirtual(const VirtualAddress& address);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_INTERFACES_H_
