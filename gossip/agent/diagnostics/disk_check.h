// Finds out whether the state directory takes writes. It writes a test file only after a write has
// failed, or while the file system looks full or read-only.
//
// Threads: AddNotes from any thread. Ownership: it borrows `env`.
#ifndef SOTTO_GOSSIP_AGENT_DIAGNOSTICS_DISK_CHECK_H_
#define SOTTO_GOSSIP_AGENT_DIAGNOSTICS_DISK_CHECK_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/reconciler.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

class DiskCheck final : public Reconciler {
 public:
  DiskCheck(const AgentEnv* env, std::string directory, std::function<void()> on_repaired)
      : env_(*env), directory_(std::move(directory)), on_repaired_(std::move(on_repaired)) {}

  bool IsDue() override;
  bool Step() override;
  // DISK_FULL or STATE_UNWRITABLE. It does not touch the disk.
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  absl::Status LastResult() const;
  bool HasFailure() const;

  const AgentEnv& env_;
  const std::string directory_;
  const std::function<void()> on_repaired_;
  Instant next_check_;
  uint64_t failed_writes_ = 0;  // at the last step
  mutable Mutex mutex_;
  absl::Status result_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_DIAGNOSTICS_DISK_CHECK_H_
