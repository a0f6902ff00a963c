// Lets a client that selects instances itself, such as by tag, get the node's answer.
//
// Threads: a pure function. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_API_SERVICES_LOOKUP_H_
#define SOTTO_GOSSIP_SERVER_API_SERVICES_LOOKUP_H_

#include <vector>

#include "gossip/server/api/services/messages.h"

namespace sotto::api {

// `matches` are instances of one service from a full list. Returns those that are served.
std::vector<Instance> ServedByLookup(std::vector<Instance> matches);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_SERVICES_LOOKUP_H_
