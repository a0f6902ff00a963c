// Keeps a replica in the minority while the members that it has lost refresh their discovery rows.
// The member table drops a dead replica within a minute, which would end the minority.
//
// Rows never start a minority. Only a change of a row counts, so no clock has to be right.
// Threads: any. It has no clock, and cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_HOSTS_LOST_REPLICAS_H_
#define SOTTO_GOSSIP_AGENT_HOSTS_LOST_REPLICAS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/base/mutex.h"
#include "sotto/node.h"
#include "store/discovery.h"

namespace sotto {

class LostReplicas {
 public:
  struct Count {
    size_t running = 0;  // lost members
    size_t live = 0;     // including this node
  };

  // `interval_ms` is how often a running node refreshes its row.
  LostReplicas(std::string cluster, int64_t interval_ms)
      : cluster_(std::move(cluster)), interval_ms_(interval_ms) {}

  // Returns a count while the rows confirm a minority. `is_minority` is the verdict without them.
  // `earlier` are the dead members that the view lacks.
  std::optional<Count> Judge(const NodeView& view, const std::vector<MemberInfo>& earlier,
                             bool is_minority);
  // Call it after each successful read. At most one interval of `elapsed_ms` counts, because the
  // others could not write during an outage of the database.
  void NoteRows(const std::vector<DiscoveryRow>& rows, int64_t elapsed_ms);
  // Whether a row can change the verdict.
  bool IsFollowing() const;

 private:
  struct Lost {
    std::string id;  // of its row
    std::optional<int64_t> last_ping_ms = std::nullopt;
    int64_t credit_ms = 0;  // it counts as running for this long
  };

  const std::string cluster_;
  const int64_t interval_ms_;
  mutable Mutex mutex_;
  std::map<std::string, Lost> lost_ ABSL_GUARDED_BY(mutex_);  // by name; empty outside a minority
  bool is_confirmed_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_HOSTS_LOST_REPLICAS_H_
