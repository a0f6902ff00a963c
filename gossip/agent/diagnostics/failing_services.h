// Derives a note for each failing service, and caches the notes until an instance or the state of
// its member changes.
//
// Ownership: one object serves the snapshots of one node. Threads: any. It cannot fail.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FAILING_SERVICES_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FAILING_SERVICES_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "sotto/cluster_state.h"
#include "sotto/health_note.h"

namespace sotto {

class FailingServices {
 public:
  // Never null. The list is empty until the state is ready.
  std::shared_ptr<const std::vector<HealthNote>> NotesFor(const ClusterState& state);

 private:
  std::mutex mutex_;  // guards what follows
  uint64_t services_revision_ = 0;
  std::shared_ptr<const std::vector<HealthNote>> notes_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_FAILING_SERVICES_H_
