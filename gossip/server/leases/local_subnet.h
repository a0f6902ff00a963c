// Finds out whether a member is on one of this host's subnets. Only there can two holders of one
// virtual address disturb each other.
#ifndef SOTTO_GOSSIP_SERVER_LEASES_LOCAL_SUBNET_H_
#define SOTTO_GOSSIP_SERVER_LEASES_LOCAL_SUBNET_H_

#include <set>
#include <span>
#include <string>

#include "sotto/member.h"

namespace sotto {

// The devices that have a subnet with one of the addresses. Devices without ARP do not count,
// because such tunnels can connect sites. Empty if the interfaces cannot be read.
std::set<std::string> DevicesInSubnetOf(std::span<const Endpoint> addresses);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_LEASES_LOCAL_SUBNET_H_
