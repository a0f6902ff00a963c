// Follows a node's snapshots, and reads only the documents that have changed. It reports the
// instances of live members to a StalePolicy, and lists the other members that have instances.
//
// Ownership: it keeps the last snapshot. Threads: one at a time. Errors: none.
#ifndef SOTTO_GOSSIP_AGENT_CATALOG_INSTANCE_TRACKER_H_
#define SOTTO_GOSSIP_AGENT_CATALOG_INSTANCE_TRACKER_H_

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/catalog/stale_policy.h"
#include "gossip/state/cluster_state_internals.h"
#include "sotto/cluster_state.h"

namespace sotto {

// Empty unless the member is live: it is alive, and its state has arrived.
ClusterStateInternals::MemberInstances LiveInstancesOf(const ClusterState& state,
                                                       const std::string& member);

class InstanceTracker {
 public:
  // Returns the members whose instances have changed. Pass the same policy in each call.
  std::vector<std::string> Follow(ClusterStateRef state, StalePolicy& policy);

  const ClusterState& state() const { return *state_; }
  // The members with instances that are not live, and have not left.
  const std::set<std::string>& lost_members() const { return lost_members_; }

 private:
  ClusterStateRef state_ = std::make_shared<const ClusterState>();
  std::set<std::string> lost_members_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CATALOG_INSTANCE_TRACKER_H_
