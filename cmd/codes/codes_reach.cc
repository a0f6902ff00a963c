// Pages about members that do not reach each other. Sorted by code.
#include "cmd/codes/code_pages_internal.h"

namespace sotto::internal {
namespace {

constexpr CodeInfo kReachPages[] = {
    {"ADVERTISE_UNREACHED", "Other members cannot reach this node at its advertised address.",
     "A firewall blocks inbound traffic, or the node is behind NAT or in a container and "
     "advertises its internal address. Outbound traffic works, so this node sees the others as "
     "alive while they see it as dead. The host's IP address may also have changed.",
     "Set gossip.advertise to the HOST:PORT that the other nodes can reach, and restart the node. "
     "Test it from another host with `nc -vz HOST 7950`. UDP must be open on the same port."},
    {"CONTACTS_UNREACHED",
     "This node has not reached any seed node in gossip.join since it started, or a replica cannot "
     "reach other running replicas.",
     "The seed nodes are not running yet, their addresses are wrong, or a firewall blocks the "
     "port. sottod keeps retrying, and this warning clears when one responds.",
     "Check gossip.join, and test each address with `nc -vz HOST 7950`. To try another member, run "
     "`sotto join HOST:7950`."},
    {"MEMBER_DEAD", "A member has stopped answering.",
     "Its host or its sottod is down, or the network is partitioned. This does not affect the "
     "other members' health.",
     "Start the node there. `sotto members show NAME` shows what the others observed. Remove a "
     "host that is gone for good with `sotto forget NAME`."},
    {"MEMBER_FLAPS", "A member keeps switching between dead and alive.",
     "Its advertised address is unreachable, its host is overloaded, or its daemon keeps "
     "crashing. Its return is reported to event streams and handlers only after it has responded "
     "for 30 seconds.",
     "`sotto members show NAME` shows which nodes cannot reach it. Also run `sotto status` on "
     "that member."},
};

}  // namespace

std::span<const CodeInfo> ReachPages() { return kReachPages; }

}  // namespace sotto::internal
