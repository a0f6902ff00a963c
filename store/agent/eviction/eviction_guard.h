// Applies evictions to the daemon itself. It stops an evicted node from admitting hosts, running
// failover handlers and using its database. It also revokes the join tokens of evicted hosts.
//
// Threads: safe. Disk writes run on a thread of its own, which exists only while there is work.
// Ownership: the node and the join server are borrowed from Begin() to Stop().
#ifndef SOTTO_STORE_AGENT_EVICTION_EVICTION_GUARD_H_
#define SOTTO_STORE_AGENT_EVICTION_EVICTION_GUARD_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/base/log.h"
#include "gossip/base/worker_pool.h"
#include "gossip/node.h"
#include "store/agent/agent_queries.h"
#include "store/agent/eviction/self_eviction.h"
#include "store/agent/health_note.h"
#include "store/enroll/join_server.h"

namespace sotto {

class KeyKeeper;

class EvictionGuard {
 public:
  // `certificate_pem`: the certificate that the node starts with.
  EvictionGuard(std::string name, std::string state_dir, const std::string& certificate_pem,
                LogSink log);

  // FAILED_PRECONDITION EVICTED if members have rejected this node. A damaged file is not enough,
  // because the node needs the current key before a member can accept it again.
  absl::Status CheckMayUseDatabase() const;
  // Suspends the keeper's database whenever that check fails. Call it before the node starts.
  void GuardDatabase(std::shared_ptr<KeyKeeper> keeper);

  // Reconciles the tokens once, and registers the handler for token_revocation.h.
  void Begin(Node* node, JoinServer* server, AgentQueries* queries);
  // Waits for a write that is in progress.
  void Stop() { worker_.Join(); }
  // Call it every few seconds. It retries failed writes.
  void Tick();
  // Decides now whether this node is evicted.
  void Update(Node& node);

  bool is_evicted() const;
  // FAILED_PRECONDITION ISSUER_EVICTED. Contacts a few members first, to notice a recent eviction.
  absl::Status CheckMayAdmit(Node& node);
  // False for the events that would make an evicted node take over from healthy members.
  bool MayRunHandlers(Node& node, const Event& event);
  std::vector<HealthNote> Notes() const;

 private:
  std::string EvictedText() const;       // under mutex_
  absl::Status DatabaseRefusal() const;  // under mutex_
  void ApplyToDatabase();                // under mutex_
  std::string TokenInputs() const;
  void StoreEviction();
  void ReconcileTokens();

  const std::string name_, state_dir_;
  const LogSink log_;
  Node* node_ = nullptr;
  JoinServer* server_ = nullptr;

  mutable std::mutex mutex_;  // guards what follows; never held while something blocks
  SelfEviction self_;
  std::shared_ptr<KeyKeeper> keeper_;
  std::string stored_text_;
  absl::Status store_status_;
  std::string reconciled_inputs_;  // TokenInputs() at the last success
  absl::Status token_status_;

  std::atomic<uint64_t> trust_generation_{0};  // at the last look at the certificate
  std::atomic<bool> is_working_{false};
  WorkerPool worker_{"sotto-evictions", 1};  // last, because its work uses the members above
};

}  // namespace sotto

#endif  // SOTTO_STORE_AGENT_EVICTION_EVICTION_GUARD_H_
