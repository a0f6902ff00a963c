// An immutable snapshot of the state and the services of all members, as one node sees them.
//
// Ownership: shared. It may outlive the node. Snapshots share the documents that did not change.
// Threads: any. Errors: UNAVAILABLE STATE_NOT_READY until the node has fetched the cluster's state,
// so that a caller cannot mistake "not known yet" for "none".
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_STATE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_STATE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/document.h"
#include "sotto/member.h"
#include "sotto/service.h"

namespace sotto {

struct ServiceInstance {
  Service service;  // `id` and `address` are never empty here; the address has no brackets
  std::string member;
  MemberState member_state = MemberState::kAlive;
  Endpoint endpoint;    // the address and port of `service`
  bool served = false;  // it is passing, and its member is alive or suspect; or it is stale
  bool stale = false;   // gossip has lost its member, but this node's probes succeed
  // It is not served here, but a lookup by tag serves it as stale if that finds nothing else.
  bool fallback = false;
  // Gossip has lost or suspects its member. Its port accepts connections, but this node cannot
  // repeat its check. A lookup serves such instances if they outnumber the passing ones on alive
  // members.
  bool unchecked = false;

  friend bool operator==(const ServiceInstance&, const ServiceInstance&) = default;
};

enum class InstanceFilter : uint8_t {
  kServed,
  kLiving,  // also the failing and draining instances of alive and suspect members
  kAll,     // also the instances of members that are dead or have left
};

struct Placement {
  std::vector<ServiceInstance> owners;  // the best first
  size_t candidates = 0;                // the served instances
  uint64_t candidates_hash = 0;         // equal on nodes that see the same candidates
};

// What an Agent adds to gossip about the instances of lost members. Not a stable interface.
struct StaleSet {
  // The instances that every lookup serves, except those in `unchecked`. Each entry has a member,
  // a service and an endpoint.
  std::set<std::tuple<std::string, std::string, Endpoint>> accepting{};
  // The instances that the node knows only from before its start.
  std::vector<ServiceInstance> restored{};
  // The services, in lower case, with a lost instance that may work but has not been probed.
  std::set<std::string> unverified{};
  // The node reaches no member, so any service may have instances that it does not know.
  bool is_cut_off = false;
  // DNS and the Consul API answer from this set, although the node's state is not ready yet.
  bool is_served_early = false;
  // The instances that a lookup serves only if it finds no other.
  std::set<std::tuple<std::string, std::string, Endpoint>> fallbacks{};
  // The entries of `accepting` whose check this node cannot repeat.
  std::set<std::tuple<std::string, std::string, Endpoint>> unchecked{};
  // The members whose death the node knows from before its start, or from other members. They
  // count as dead while gossip reports them as suspect, because that suspicion is older.
  std::set<std::string> known_dead{};

  friend bool operator==(const StaleSet&, const StaleSet&) = default;
};
using StaleSetRef = std::shared_ptr<const StaleSet>;

class ClusterState;
class ServiceIndex;
using ClusterStateRef = std::shared_ptr<const ClusterState>;

class ClusterState {
 public:
  ClusterState();

  // Once true, it stays true, except during the first Node::Join of a node that has been alone.
  bool ready() const { return ready_; }
  absl::Status CheckReady() const;
  // Rises with every change of the snapshot.
  uint64_t revision() const { return revision_; }
  // Rises when an instance or the readiness changes. Use it as a cache key.
  uint64_t services_revision() const { return services_revision_; }

  // Null if the member has no visible document. It does not check readiness.
  const StateDocument* StateOf(std::string_view member) const;
  // Sorted by member, hidden documents included. It does not check readiness.
  std::vector<const StateDocument*> Documents() const;

  // Sorted by service, member and id. An empty `service` selects all services. No filter includes
  // another member's loopback or link-local address, unless that member advertises the same kind.
  absl::StatusOr<std::vector<ServiceInstance>> Instances(
      std::string_view service, InstanceFilter filter = InstanceFilter::kServed) const;
  // The same for the instances with `tag`, unless it is empty. Each lookup decides about
  // stale instances for itself, so filtering the result of Instances can give another list.
  absl::StatusOr<std::vector<ServiceInstance>> InstancesWithTag(
      std::string_view service, std::string_view tag,
      InstanceFilter filter = InstanceFilter::kServed) const;
  // Up to `count` owners of `key` among the served instances, by rendezvous hashing. Ownership is
  // not exclusive: each side of a partition has its own owner. A `tag` limits the candidates.
  // A stale instance owns no key.
  // UNAVAILABLE TOO_FEW_INSTANCES: none, or fewer than `min_instances`, are served.
  // INVALID_ARGUMENT SERVICE_INVALID.
  absl::StatusOr<Placement> Owners(std::string_view service, std::string_view key, size_t count = 1,
                                   size_t min_instances = 1, std::string_view tag = {}) const;

  // Returns the next snapshot. A document with null entries removes that member's document.
  using Changes = std::map<std::string, StateDocument, std::less<>>;
  ClusterStateRef With(const Changes& changes, bool ready) const;
  ClusterStateRef WithStale(StaleSet stale) const;
  // Never null. Only WithStale changes the pointer.
  const StaleSetRef& stale() const { return stale_; }

 private:
  friend class ClusterStateInternals;

  struct Member {
    StateDocument document;
    std::vector<std::shared_ptr<const ServiceInstance>> instances;
    std::optional<StateDocument> of_suspect{};  // as gossip reported it, if the member is suspect
  };

  const StateDocument* FindDocument(std::string_view member) const;
  // Adds the restored instances of the services that `is_wanted` accepts, sorts the instances, and
  // applies the probe results.
  std::vector<ServiceInstance> Resolve(std::vector<const ServiceInstance*> gossiped,
                                       const std::function<bool(const Service&)>& is_wanted) const;

  std::vector<std::shared_ptr<const Member>> members_;  // sorted by name
  std::shared_ptr<const ServiceIndex> services_;        // the instances of members_
  StaleSetRef stale_ = std::make_shared<const StaleSet>();
  bool ready_ = false;
  uint64_t revision_ = 0;
  uint64_t services_revision_ = 0;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_CLUSTER_STATE_H_
