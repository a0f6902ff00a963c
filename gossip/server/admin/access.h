// Decides whether a client may make a request on the socket that it has connected to. The handlers
// check the rest: the routes for the daemon's own user, and who owns a service instance.
//
// Threads: any. Errors: NOT_PERMITTED.
#ifndef SOTTO_GOSSIP_SERVER_ADMIN_ACCESS_H_
#define SOTTO_GOSSIP_SERVER_ADMIN_ACCESS_H_

#include <optional>
#include <span>
#include <string>

#include "absl/status/status.h"
#include "gossip/server/admin/admin_routes.h"
#include "gossip/server/admin/admin_socket.h"

namespace sotto {

struct SocketPolicy {
  api::Permission level;  // the highest that the socket serves, even to root
  std::optional<gid_t> group;
  std::span<const std::string> app_triggers;
};

absl::Status CheckAccess(const SocketPolicy& policy, const PeerCredentials& peer,
                         const ApiRequest& request);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_ADMIN_ACCESS_H_
