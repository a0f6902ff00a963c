// Chooses the value of gossip.bind for a host whose operator has not given one.
//
// Threads: pure functions of a HostView.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_AUTOMATIC_BIND_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_AUTOMATIC_BIND_H_

#include <optional>
#include <string>
#include <vector>

#include "gossip/server/config/own_address.h"

namespace sotto {

// `source` is the local address that reached the cluster. Without it, the default route decides.
// The first entry is "auto" or an interface name if one of them selects that address, else the
// address itself. On a dual-stack interface, a second entry adds the other IP version.
std::vector<std::string> AutomaticBind(const HostView& host, std::optional<Endpoint> source);

// What to change in a configuration that binds `lost`, which the host does not have.
std::string LostAddressFix(const HostView& host, const Endpoint& lost);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_AUTOMATIC_BIND_H_
