// Derives a note for each failing service. It reads only the services that have changed since the
// last call, and none of their healthy instances.
//
// Ownership: one object serves the snapshots of one node. Threads: any. It cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FAILING_SERVICES_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FAILING_SERVICES_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "gossip/base/mutex.h"
#include "sotto/cluster_state.h"
#include "sotto/health_note.h"

namespace sotto {

class FailingServices {
 public:
  // Never null. The list is empty until the state is ready.
  std::shared_ptr<const std::vector<HealthNote>> NotesFor(const ClusterStateRef& state);

 private:
  Mutex mutex_;
  ClusterStateRef seen_ ABSL_GUARDED_BY(mutex_) = std::make_shared<const ClusterState>();
  std::map<std::string, HealthNote> by_service_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<const std::vector<HealthNote>> notes_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FAILING_SERVICES_H_
