// The instances that a node has reached directly while it is cut off from the cluster.
//
// Ownership: shared and immutable. Threads: any. Errors: STATE_NOT_READY.
#ifndef SOTTO_CMD_SOTTOD_SERVICES_STALE_SET_H_
#define SOTTO_CMD_SOTTOD_SERVICES_STALE_SET_H_

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "gossip/state/cluster_state.h"

namespace sotto {

struct StaleSet {
  // Each entry has a member, a service and an endpoint.
  std::set<std::tuple<std::string, std::string, Endpoint>> accepting{};
  // The probed instances that the node knows only from before its start.
  std::vector<ServiceInstance> restored{};
  // DNS and the Consul API answer from this set, although the node's state is not ready yet.
  bool is_served_early = false;

  friend bool operator==(const StaleSet&, const StaleSet&) = default;
};
// Null unless the node is cut off. The pointer changes only when the content does.
using StaleSetRef = std::shared_ptr<const StaleSet>;
using StaleSource = std::function<StaleSetRef()>;

inline StaleSetRef NoStaleSet() { return nullptr; }

// Whether the instance is served only because its port accepts connections.
inline bool IsServedStale(const ServiceInstance& instance, const StaleSetRef& stale) {
  return stale != nullptr && !instance.served && instance.member_state != MemberState::kLeft &&
         instance.service.status == ServiceStatus::kPassing &&
         stale->accepting.contains({instance.member, instance.service.name, instance.endpoint});
}

// As ClusterState::Instances with InstanceFilter::kAll, plus the restored instances.
absl::StatusOr<std::vector<ServiceInstance>> KnownInstances(const ClusterState& state,
                                                            std::string_view service,
                                                            const StaleSetRef& stale);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_SERVICES_STALE_SET_H_
