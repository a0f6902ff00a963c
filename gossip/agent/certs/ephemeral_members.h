// Reads from the members' certificates which of them are ephemeral (decision 0031).
//
// Threads: waits for the node's strand.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_EPHEMERAL_MEMBERS_H_
#define SOTTO_GOSSIP_AGENT_CERTS_EPHEMERAL_MEMBERS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "sotto/node.h"

namespace sotto {

// The kind of the record entries that hold group tokens (gossip/agent/enroll/group_tokens.h).
inline constexpr std::string_view kGroupTokenKind = "token";

// For each member whose certificate the node has, itself included: the seconds after which it is
// forgotten once it has stopped. 0: the member is permanent. An issuer is always permanent.
// In a cluster without group tokens it has only the live members.
std::map<std::string, int64_t> EphemeralDelays(const Node& node);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_EPHEMERAL_MEMBERS_H_
