// Applies evictions to the agent itself. It stops an evicted node from admitting hosts, running
// failover handlers and using its database. It also revokes the join tokens of evicted hosts.
//
// Threads: safe. Update and the health notes never wait for the disk.
// Ownership: all pointers are borrowed.
#ifndef SOTTO_GOSSIP_AGENT_EVICTION_EVICTION_GUARD_H_
#define SOTTO_GOSSIP_AGENT_EVICTION_EVICTION_GUARD_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/enroll/token_desk.h"
#include "gossip/agent/eviction/self_eviction.h"
#include "gossip/agent/reconciler.h"
#include "gossip/base/mutex.h"
#include "sotto/health_note.h"

namespace sotto {

class Database;
class KeyScheduler;

class EvictionGuard final : public Reconciler {
 public:
  // `certificate_pem`: the certificate that the node starts with. `wake` asks for a step.
  EvictionGuard(AgentEnv* env, TokenDesk* tokens, std::string name, std::string state_dir,
                const std::string& certificate_pem, std::function<void()> wake);

  // FAILED_PRECONDITION EVICTED if members have rejected this node. A damaged file is not enough,
  // because the node needs the current key before a member can accept it again.
  absl::Status CheckMayUseDatabase() const;
  // Suspends the database whenever that check fails. Call it before the node starts.
  void GuardDatabase(Database* database, KeyScheduler* key_scheduler);
  // Calls `listener` with is_evicted(), now and after each change. It must not call this object.
  void SetListener(std::function<void(bool)> listener);

  // Decides now whether this node is evicted. Call it every few seconds, even while a step hangs.
  void Update();
  // A node that starts after its eviction meets nobody. It then decides without waiting for a tick.
  void OnView(const NodeView& view) {
    if (view.members.size() == 1) Update();
  }
  bool IsDue() override;
  // Stores that decision, and reconciles the tokens.
  bool Step() override;
  // Writes the decision if it has changed. Call it once more after the last step.
  void Store();
  // Call it at the start, so that the first health report covers the tokens.
  void ReconcileTokens();

  bool is_evicted() const;
  // FAILED_PRECONDITION ISSUER_EVICTED. Contacts a few members first, to notice a recent eviction.
  absl::Status CheckMayAdmit();
  // False for the events that would make an evicted node take over from healthy members.
  bool MayRunHandlers(const Event& event);
  void AddNotes(std::vector<HealthNote>* notes) const;

 private:
  HealthNote EvictedNote() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status DatabaseRefusal() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ApplyToDatabase() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::string TextToStore() const;
  bool HaveTokenInputsChanged() const;  // blocks on the disk

  AgentEnv& env_;
  TokenDesk& tokens_;
  const std::string name_, state_dir_;
  const std::function<void()> wake_;
  std::atomic<uint64_t> trust_generation_{0};  // when the certificate was last read

  mutable Mutex mutex_;  // never held while something blocks
  SelfEviction self_ ABSL_GUARDED_BY(mutex_);
  Database* database_ ABSL_GUARDED_BY(mutex_) = nullptr;
  KeyScheduler* key_scheduler_ ABSL_GUARDED_BY(mutex_) = nullptr;
  std::function<void(bool)> listener_ ABSL_GUARDED_BY(mutex_);
  absl::Status store_status_ ABSL_GUARDED_BY(mutex_);
  absl::Status token_status_ ABSL_GUARDED_BY(mutex_);
  std::string reconciled_inputs_ ABSL_GUARDED_BY(mutex_);  // at the last success

  std::string stored_text_;  // only steps use it
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_EVICTION_EVICTION_GUARD_H_
