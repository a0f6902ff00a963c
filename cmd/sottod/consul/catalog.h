// The members and service instances as Consul's clients see them, with the indexes for blocking
// queries. Members that have left are omitted.
//
// Ownership: a value. Threads: one at a time. Errors: none.
#ifndef SOTTO_CMD_SOTTOD_CONSUL_CATALOG_H_
#define SOTTO_CMD_SOTTOD_CONSUL_CATALOG_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "gossip/node/view_changes.h"
#include "sotto/node.h"

namespace sotto::consul {

struct CatalogNode {
  std::string name;
  std::string address;
  std::vector<Tag> meta;  // the member's tags
  bool passing = false;   // it is alive or suspect, or it has a stale instance

  friend bool operator==(const CatalogNode&, const CatalogNode&) = default;
};

struct CatalogInstance {
  CatalogNode node;
  Service service;
  // As in ServiceInstance.
  MemberState member_state = MemberState::kAlive;
  bool served = false;
  bool stale = false;
  bool fallback = false;
  bool unchecked = false;

  friend bool operator==(const CatalogInstance&, const CatalogInstance&) = default;
};

// A service in the list of all services.
struct ServiceSummary {
  // A query for one spelling returns the instances of all, so one is listed, lower case if any.
  std::string name;
  std::set<std::string> tags;
};
ServiceSummary Summarize(const std::vector<CatalogInstance>& instances);

struct CatalogService {
  std::vector<CatalogInstance> instances;  // sorted by member and id
  ServiceSummary summary;
  bool is_partial = false;
  uint64_t index = 0;
};

class Catalog {
 public:
  // All indexes are at least `first_index`, which must not be 0.
  explicit Catalog(uint64_t first_index)
      : first_index_(first_index), index_(first_index), absent_index_(first_index) {}

  // `state` must be ready. It reads only the services that changed, and those on changed members.
  void Update(ClusterStateRef state, const std::shared_ptr<const NodeView>& view);

  const std::map<std::string, CatalogNode>& nodes() const { return nodes_; }
  // The keys are in lower case. No service is empty.
  const std::map<std::string, CatalogService>& services() const { return services_; }
  // Whether an empty list may be wrong. `service` is in lower case, or empty for all services.
  bool IsPartial(const std::string& service) const {
    return state_->stale()->is_cut_off || state_->stale()->unverified.contains(service);
  }

  uint64_t first_index() const { return first_index_; }
  // Rises with every change.
  uint64_t index() const { return index_; }
  // Rises when this service changes, so other changes do not wake its clients.
  uint64_t IndexOf(const std::string& service) const;

 private:
  // What the instances of one service say about one member.
  struct Presence {
    std::string address;  // of the first instance
    bool is_served = false;
  };

  // These two add the names of the members whose node may have changed.
  void ReadView(const std::shared_ptr<const NodeView>& view, std::set<std::string>* members);
  void ReadPresences(const std::string& service, const std::vector<CatalogInstance>& instances,
                     std::set<std::string>* members);
  // These two return whether anything changed. `index` is the index of a change.
  bool UpdateNode(const std::string& member);
  bool UpdateService(const std::string& name, std::vector<CatalogInstance> instances,
                     uint64_t index);

  const uint64_t first_index_;
  uint64_t index_;
  uint64_t absent_index_;  // of all services without an instance
  std::map<std::string, CatalogNode> nodes_;
  std::map<std::string, CatalogService> services_;
  std::map<std::string, std::map<std::string, Presence>> presences_;  // by member and service

  // The inputs of the last update.
  std::shared_ptr<const NodeView> view_;
  ViewCursor cursor_;
  ClusterStateRef state_ = std::make_shared<const ClusterState>();
};

}  // namespace sotto::consul

#endif  // SOTTO_CMD_SOTTOD_CONSUL_CATALOG_H_
