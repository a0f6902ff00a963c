// The lookups in a snapshot that only sotto itself uses.
//
// Threads: any. Errors: none; they do not check readiness.
#ifndef SOTTO_GOSSIP_STATE_CLUSTER_STATE_INTERNALS_H_
#define SOTTO_GOSSIP_STATE_CLUSTER_STATE_INTERNALS_H_

#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster_state.h"

namespace sotto {

class ClusterStateInternals {
 public:
  using MemberInstances = std::span<const std::shared_ptr<const ServiceInstance>>;

  // The instances of one service, in every spelling of its name.
  struct ServiceSummary {
    // As a lookup returns them, without those of members that have left.
    std::vector<ServiceInstance> unconfirmed;
    std::map<std::string, size_t> confirmed;  // see IsConfirmed; their number for each spelling
  };

  // The members whose documents may differ between the two snapshots, sorted. It only compares the
  // pointers of the other documents.
  static std::vector<std::string> ChangedMembers(const ClusterState& before,
                                                 const ClusterState& now);
  // The services, in lower case, whose instances or probe results may differ between the two
  // snapshots. It reads no instance of an unchanged service.
  static std::set<std::string> ChangedServices(const ClusterState& before, const ClusterState& now);
  // All instances of one service, in every spelling of its name.
  static std::vector<ServiceInstance> InstancesIgnoringCase(const ClusterState& state,
                                                            std::string_view service);
  // It reads no confirmed instance.
  static ServiceSummary Summarize(const ClusterState& state, std::string_view service);
  // Also finds a hidden document. Null if the member has none.
  static const StateDocument* FindDocument(const ClusterState& state, std::string_view member);
  // The instances in the member's document, without probe results. Snapshots share an instance's
  // pointer until the instance or its visibility changes.
  static MemberInstances InstancesOf(const ClusterState& state, std::string_view member);
  // The documents with a key of a virtual address, hidden ones included. Sorted by member.
  static std::vector<const StateDocument*> VipDocuments(const ClusterState& state);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_CLUSTER_STATE_INTERNALS_H_
