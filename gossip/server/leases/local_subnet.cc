#include "gossip/server/leases/local_subnet.h"

#include <net/if.h>

#include <cstddef>
#include <vector>

#include "gossip/base/socket_address.h"

namespace sotto {
namespace {

bool SubnetContains(const InterfaceEntry& entry, const Endpoint& address) {
  if (!entry.ip || !entry.netmask || (entry.flags & IFF_NOARP) != 0) return false;
  for (size_t i = 0; i < address.ip.size(); ++i) {
    const bool is_mapping_prefix = entry.family == AF_INET && i < 12;
    const int mask = is_mapping_prefix ? 0xff : entry.netmask->ip[i];
    if (((entry.ip->ip[i] ^ address.ip[i]) & mask) != 0) return false;
  }
  return true;
}

}  // namespace

std::set<std::string> DevicesInSubnetOf(std::span<const Endpoint> addresses) {
  std::set<std::string> names;
  for (const InterfaceEntry& entry : ListInterfaces().value_or(std::vector<InterfaceEntry>())) {
    for (const Endpoint& address : addresses) {
      if (SubnetContains(entry, address)) names.insert(entry.device());
    }
  }
  return names;
}

}  // namespace sotto
