// Decides which admin API requests a host of a limited group serves.
//
// Threads: any. Errors: NOT_PERMITTED.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_GROUP_ACCESS_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_GROUP_ACCESS_H_

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/admin/admin_routes.h"

namespace sotto {

enum class LimitedAccess : uint8_t {
  kUndecided,  // a new route, which is refused
  kOpen,       // it reads, or changes only this host
  kByNode,     // the node checks the name in the request, as it does for the library
  kByRequest,  // CheckGroupAccess checks the request's body
  kRefused,
};
LimitedAccess LimitedAccessOf(const api::Route& route);

absl::Status CheckGroupAccess(const NodeView& view, const ApiRequest& request);

// Warns about this host's instances that its rule forbids. They stay defined, so that the members
// serve them as soon as the rule allows it.
void AddForbiddenServiceNotes(const NodeView& view, const ServiceRegistry& services,
                              std::vector<HealthNote>* notes);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_GROUP_ACCESS_H_
