#include "gossip/agent/catalog/instance_tracker.h"

#include <algorithm>
#include <utility>

namespace sotto {

ClusterStateInternals::MemberInstances LiveInstancesOf(const ClusterState& state,
                                                       const std::string& member) {
  const StateDocument* document = state.StateOf(member);
  if (document == nullptr || document->member_state != MemberState::kAlive) return {};
  return ClusterStateInternals::InstancesOf(state, member);
}

std::vector<std::string> InstanceTracker::Follow(ClusterStateRef state, StalePolicy& policy) {
  const ClusterStateRef before = std::exchange(state_, std::move(state));
  std::vector<std::string> changed;
  for (std::string& member : ClusterStateInternals::ChangedMembers(*before, *state_)) {
    const auto instances = ClusterStateInternals::InstancesOf(*state_, member);
    if (std::ranges::equal(instances, ClusterStateInternals::InstancesOf(*before, member)))
      continue;
    const auto live = LiveInstancesOf(*state_, member);
    for (const auto& one : LiveInstancesOf(*before, member)) policy.RemoveLive(*one);
    for (const auto& one : live) policy.AddLive(*one);
    if (live.empty() && !instances.empty() && instances[0]->member_state <= MemberState::kDead) {
      lost_members_.insert(member);
    } else {
      lost_members_.erase(member);
    }
    changed.push_back(std::move(member));
  }
  return changed;
}

}  // namespace sotto
