// An entry of catalog.check_networks. Threads: plain values. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_IP_NETWORK_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_IP_NETWORK_H_

#include <cstddef>
#include <optional>
#include <string_view>

#include "sotto/member.h"

namespace sotto {

struct IpNetwork {
  Endpoint base;
  size_t bits = 0;  // counted in the IPv6 form of `base`

  // Accepts "172.17.0.0/16" and "fd00::/64".
  static std::optional<IpNetwork> Parse(std::string_view text);
  // An IPv6 network contains no IPv4 address.
  bool Contains(const Endpoint& address) const;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_SERVICES_IP_NETWORK_H_
