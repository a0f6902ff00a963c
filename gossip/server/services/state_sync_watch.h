// Notices that this node's state syncs keep failing, which leaves its copy of the other members'
// state and services out of date.
//
// Ownership: it must outlive the node whose reports it receives. Threads: safe. Errors: none.
#ifndef SOTTO_GOSSIP_SERVER_SERVICES_STATE_SYNC_WATCH_H_
#define SOTTO_GOSSIP_SERVER_SERVICES_STATE_SYNC_WATCH_H_

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "gossip/base/mutex.h"
#include "gossip/node/node_internals.h"
#include "sotto/health_note.h"

namespace sotto {

class StateSyncWatch {
 public:
  using Clock = std::chrono::steady_clock;

  // Ignores the syncs that have another reason than the state.
  void OnSync(const SyncReport& report, Clock::time_point now);
  // Adds STATE_SYNC_FAILING once the failures span 30 s without a success between them.
  void AddNotes(Clock::time_point now, std::vector<HealthNote>* notes) const;

 private:
  struct Failures {
    Clock::time_point first, last;
    std::string peer, error;  // of the last one
  };

  mutable Mutex mutex_;
  std::optional<Failures> failures_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVICES_STATE_SYNC_WATCH_H_
