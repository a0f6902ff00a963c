// The member list of Agent::Members, the admin API and the metrics. Threads: pure functions.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_MEMBER_LIST_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_MEMBER_LIST_H_

#include <string>
#include <vector>

#include "gossip/agent/agent_status.h"

namespace sotto {

// The member table, and the roster's dead hosts that the table lacks. Sorted by name.
// The pointers lead into `status.view` and `status.dead_before_start`.
std::vector<const MemberInfo*> ListedMembers(const AgentStatus& status);
// Those of them that are not alive.
std::vector<const MemberInfo*> ListedNotAlive(const AgentStatus& status);
// One of them, or null.
const MemberInfo* FindListed(const AgentStatus& status, const std::string& name);

// False for a forgotten member, and for one that died or left longer ago than its limit.
bool IsShown(const MemberInfo& member, Instant now, Duration show_dead, Duration show_left);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_MEMBER_LIST_H_
