// Reads from the members' certificates which of them are ephemeral (decision 0031).
//
// Threads: waits for the node's strand.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_EPHEMERAL_MEMBERS_H_
#define SOTTO_GOSSIP_AGENT_CERTS_EPHEMERAL_MEMBERS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/node.h"

namespace sotto {

// The kind of the record entries that hold group tokens (gossip/agent/enroll/group_tokens.h).
inline constexpr std::string_view kGroupTokenKind = "token";

// For each of `names` whose certificate the node has: the seconds after which the member is
// forgotten once it has stopped. 0: the member is permanent. An issuer is always permanent.
// In a cluster without group tokens it has only the live members.
std::map<std::string, int64_t> EphemeralDelays(Node& node, const std::vector<std::string>& names);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_EPHEMERAL_MEMBERS_H_
