// Decides which instances of lost members to probe, and which of them stay served (decision 0054).
//
// Ownership: a value without a clock or I/O. Threads: one at a time. Errors: none.
#ifndef SOTTO_CMD_AGENT_CATALOG_STALE_POLICY_H_
#define SOTTO_CMD_AGENT_CATALOG_STALE_POLICY_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "gossip/base/time.h"
#include "gossip/state/cluster_state.h"

namespace sotto {

class StalePolicy {
 public:
  // The members behind a partition are declared dead one by one, within this time.
  static constexpr Duration kLookBack = Duration::Seconds(60);
  // They also return one by one.
  static constexpr Duration kReturnTime = Duration::Seconds(5);
  // Probes end after this time without a success, because another host may get the address.
  static constexpr Duration kGiveUpTime = Duration::Seconds(600);

  struct Input {
    Instant now;
    std::vector<ServiceInstance> instances{};      // as gossip last reported them
    std::map<Endpoint, bool> accepts{};            // the latest result of each probe
    bool is_cut_off = false;                       // all lost instances are probed
    bool is_minority = false;                      // here and while cut off, probes never end
    std::map<Endpoint, std::string> live_hosts{};  // by their addresses, with port 0
  };

  // Returns the instances to probe. Each stays served while it accepts connections.
  std::vector<ServiceInstance> Select(const Input& input);
  // Counts an instance from before the start as served until now.
  void Remember(const ServiceInstance& instance) { recent_[KeyOf(instance)] = {}; }
  // Whether a later Select can return the instance.
  bool IsRecent(const ServiceInstance& instance) const { return recent_.contains(KeyOf(instance)); }

 private:
  using Key = std::pair<std::string, std::string>;  // the member and the id
  struct Recent {
    Instant expiry = Instant::Never();
    Instant needed_until;
    bool was_selected = false;
  };

  static Key KeyOf(const ServiceInstance& one) { return {one.member, one.service.id}; }
  void Track(const Input& input);

  std::map<Key, Recent> recent_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_CATALOG_STALE_POLICY_H_
