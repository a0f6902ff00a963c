// Names local users for the log and for messages. It reads only /etc/passwd, because a
// directory service could block the API's thread.
//
// Threads: any. Errors: none. A user without a local name appears as a number.
#ifndef SOTTO_GOSSIP_SERVER_APPS_USERS_H_
#define SOTTO_GOSSIP_SERVER_APPS_USERS_H_

#include <cstdint>
#include <string>

#include "gossip/server/services/local_service.h"

namespace sotto {

std::string LocalUserName(int64_t uid);
// "user 4001", or "the operator".
std::string DescribeAppUser(AppUser user);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_APPS_USERS_H_
