// Reads a user's groups from the host's user database. Threads: any. It can wait for LDAP.
#ifndef SOTTO_GOSSIP_SERVER_CONFIG_USER_GROUPS_H_
#define SOTTO_GOSSIP_SERVER_CONFIG_USER_GROUPS_H_

#include <sys/types.h>

#include <vector>

namespace sotto {

// The primary group comes first. Empty if there is no such user.
std::vector<gid_t> GroupsOfUser(uid_t user);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_CONFIG_USER_GROUPS_H_
