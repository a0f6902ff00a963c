// Makes DNS zones from a node's snapshots of the cluster state.
//
// Threads: the returned source has state, so one thread at a time calls it. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_DNS_ZONE_SOURCE_H_
#define SOTTO_CMD_SOTTOD_DNS_ZONE_SOURCE_H_

#include <functional>
#include <memory>
#include <string>

#include "cmd/sottod/dns/responder.h"
#include "sotto/cluster_state.h"
#include "sotto/node.h"

namespace sotto::dns {

using ViewSource = std::function<std::shared_ptr<const NodeView>()>;

// Each service and each member has its own zone. A zone is built at the first query that needs it
// after a change. `salt`: see Zone.
ZoneSource FollowState(std::function<ClusterStateRef()> current, std::string salt,
                       ViewSource view_source = nullptr);

}  // namespace sotto::dns

#endif  // SOTTO_CMD_SOTTOD_DNS_ZONE_SOURCE_H_
