// The instances of a snapshot, grouped by service. Names that differ only in case share a group,
// as in DNS. Successive indexes share the groups that did not change.
//
// Ownership: a value that shares its instances. Threads: any; it is immutable. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_SERVICE_INDEX_H_
#define SOTTO_GOSSIP_STATE_SERVICE_INDEX_H_

#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster_state.h"

namespace sotto {

class ServiceIndex {
 public:
  using Instances = std::vector<std::shared_ptr<const ServiceInstance>>;

  // It compares instances by their pointers.
  ServiceIndex With(const Instances& removed, const Instances& added) const;

  // Neither result is sorted.
  std::vector<const ServiceInstance*> Find(std::string_view service) const;
  std::vector<const ServiceInstance*> All() const;

  // The names, in lower case, of the groups that the two indexes do not share.
  std::set<std::string> Differences(const ServiceIndex& other) const;

 private:
  struct Group {
    std::string name;  // in lower case
    Instances instances{};
  };

  std::vector<std::shared_ptr<const Group>> groups_;  // sorted by name; none is empty
};

// The name of a service's group.
std::string LowerCaseName(std::string_view service);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_SERVICE_INDEX_H_
