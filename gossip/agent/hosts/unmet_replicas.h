// Follows the discovery rows of nodes that are not live members, to tell running nodes from
// crashed ones. Only a running node changes its row. That holds whatever its clock says.
//
// Threads: not safe. It has no clock, and cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_UNMET_REPLICAS_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_UNMET_REPLICAS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "store/discovery.h"

namespace sotto {

class UnmetReplicas {
 public:
  struct Verdict {
    std::vector<DiscoveryRow> to_dial;     // new and fresh, or recently changed; in the given order
    std::vector<std::string> unreachable;  // the sorted addresses of rows that keep changing
    // For this long, some row is under kRunningIntervals old, or has changed within that time.
    int64_t running_for_ms = 0;
  };

  static constexpr int kRunningIntervals = 3;

  // `interval_ms` is how often a running node refreshes its row.
  explicit UnmetReplicas(int64_t interval_ms) : interval_ms_(interval_ms) {}

  // `rows` are all rows without a live member. `now_ms` is on a steady clock.
  Verdict Update(const std::vector<DiscoveryRow>& rows, int64_t now_ms, int64_t unix_ms);

 private:
  struct History {
    int64_t last_ping_ms = 0;  // on the writer's clock
    int64_t changed_ms = 0;
    int64_t running_since_ms = 0;
    bool has_changed = false;  // otherwise changed_ms is the time of the first read
  };

  int64_t interval_ms_;
  std::map<std::string, History> histories_;  // by row id
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_UNMET_REPLICAS_H_
