// The lookups in a snapshot that only sotto's watchers, DNS and the Consul API use.
//
// Threads: any. Errors: none; they do not check readiness.
#ifndef SOTTO_GOSSIP_STATE_CLUSTER_STATE_INTERNALS_H_
#define SOTTO_GOSSIP_STATE_CLUSTER_STATE_INTERNALS_H_

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster_state.h"

namespace sotto {

class ClusterStateInternals {
 public:
  // The services, in lower case, whose instances or probe results may differ between the two
  // snapshots. It reads no instance of an unchanged service.
  static std::set<std::string> ChangedServices(const ClusterState& before, const ClusterState& now);
  // All instances of one service, in every spelling of its name.
  static std::vector<ServiceInstance> InstancesIgnoringCase(const ClusterState& state,
                                                            std::string_view service);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_CLUSTER_STATE_INTERNALS_H_
