// The instances of a snapshot, grouped by service, and its candidates for virtual addresses. Names
// that differ only in case share a group, as in DNS. Successive indexes share the groups that did
// not change.
//
// Ownership: a value. The snapshot owns the instances. Threads: any; it is immutable. Errors: none.
#ifndef SOTTO_GOSSIP_STATE_SERVICE_INDEX_H_
#define SOTTO_GOSSIP_STATE_SERVICE_INDEX_H_

#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/cluster_state.h"

namespace sotto {

// Whether the instance is served without a probe, and its member is not suspect.
inline bool IsConfirmed(const ServiceInstance& instance) {
  return instance.served && !instance.stale && instance.member_state == MemberState::kAlive;
}

class ServiceIndex {
 public:
  using Instances = std::vector<const ServiceInstance*>;

  // No list is sorted.
  struct Group {
    std::string name;  // in lower case
    Instances instances{};
    Instances unconfirmed{};                    // without those of members that have left
    std::map<std::string, size_t> confirmed{};  // their number, for each spelling of the name
  };

  // It compares instances by their pointers.
  ServiceIndex With(const Instances& removed, const Instances& added,
                    std::set<std::string> vip_members) const;

  // An unknown service has an empty group.
  const Group& Find(std::string_view service) const;
  Instances All() const;
  // The members whose documents have a key of a virtual address.
  const std::set<std::string>& vip_members() const { return vip_members_; }

  // The names, in lower case, of the groups that the two indexes do not share.
  std::set<std::string> Differences(const ServiceIndex& other) const;

 private:
  std::vector<std::shared_ptr<const Group>> groups_;  // sorted by name; none is empty
  std::set<std::string> vip_members_;
  Group none_;
};

// The name of a service's group.
std::string LowerCaseName(std::string_view service);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_STATE_SERVICE_INDEX_H_
