// Finds out whether a member is on one of this host's subnets. Only there can two holders of one
// virtual address disturb each other.
#ifndef SOTTO_CMD_SOTTOD_LEASES_LOCAL_SUBNET_H_
#define SOTTO_CMD_SOTTOD_LEASES_LOCAL_SUBNET_H_

#include "gossip/base/member.h"

namespace sotto {

// Tunnels do not count, because they can connect sites. False if the interfaces cannot be read.
bool IsInLocalSubnet(const Endpoint& address);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_LEASES_LOCAL_SUBNET_H_
