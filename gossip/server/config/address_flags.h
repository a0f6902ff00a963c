// What the kernel knows about the lifetime of this host's addresses.
//
// Threads: safe. If the kernel cannot be asked, the lists are empty.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_ADDRESS_FLAGS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_ADDRESS_FLAGS_H_

#include <vector>

#include "sotto/member.h"

namespace sotto {

struct FlaggedAddresses {
  std::vector<Endpoint> short_lived;  // temporary (RFC 8981) or deprecated
  std::vector<Endpoint> tentative;    // duplicate address detection is running or has failed
  // Deprecated, and valid for at most a minute. `sotto vip` adds its addresses that way.
  std::vector<Endpoint> virtual_ips;
};

FlaggedAddresses ReadFlaggedAddresses();

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_ADDRESS_FLAGS_H_
