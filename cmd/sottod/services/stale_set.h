// The instances that a node has reached directly while it is cut off from the cluster.
//
// Ownership: shared and immutable. Threads: any. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_STALE_SET_H_
#define SOTTO_CMD_SOTTOD_SERVICES_STALE_SET_H_

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <tuple>

#include "gossip/state/cluster_state.h"

namespace sotto {

// Each entry has a member, a service and an endpoint.
using StaleSet = std::set<std::tuple<std::string, std::string, Endpoint>>;
// Null unless the node is cut off. The pointer changes only when the content does.
using StaleSetRef = std::shared_ptr<const StaleSet>;
using StaleSource = std::function<StaleSetRef()>;

inline StaleSetRef NoStaleSet() { return nullptr; }

// Whether the instance is served only because its port accepts connections.
inline bool IsServedStale(const ServiceInstance& instance, const StaleSetRef& stale) {
  return stale != nullptr && !instance.served && instance.member_state != MemberState::kLeft &&
         instance.service.status == ServiceStatus::kPassing &&
         stale->contains({instance.member, instance.service.name, instance.endpoint});
}

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_STALE_SET_H_
