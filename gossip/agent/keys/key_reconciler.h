// Key management of one node, without a thread or a clock (docs/internals/rotation.md).
//
// Each Step reads the key table, gives the node its key ring, stores what members sent, and works
// toward what the orders and the schedule require. The last good ring stays in use whatever happens
// to the database. ARCHITECTURE.md follows a rotation through the parts.
// Threads: Step from the key thread, and it blocks on the database. The rest from any thread.
// Ownership: the constructor's pointers are borrowed.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_RECONCILER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_RECONCILER_H_

#include <atomic>
#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/agent/keys/key_parts.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/agent/keys/status_log.h"
#include "gossip/agent/keys/step_order.h"
#include "gossip/agent/keys/unmet.h"
#include "gossip/base/mutex.h"

namespace sotto {

// The result of the last step.
struct KeyReport {
  absl::Status status;      // OK, or what is wrong with the table, the row or the database
  bool from_cache = false;  // the keys are from the cache; the table has not been read since
  std::string kek;          // the KEK that wraps the table's active key; empty: none
  absl::Status blocked;     // what prevents a key change that is due
  bool by_design = false;   // `blocked` needs no repair
  absl::Status remark;      // KEY_OF_TWO_CLUSTERS
  std::vector<std::string> waits_for;  // live members that lack the next key
  std::vector<Unmet> unmet;
  std::vector<HealthNote> row_notes;
  absl::Status own_row;                    // of the last write of this node's row
  int64_t last_read_ms = 0;                // Unix time of the last step without an error
  std::chrono::microseconds read_time{0};  // how long the last step took
};

class KeyReconciler {
 public:
  KeyReconciler(KeyOptions options, AgentEnv* env, Roster* roster, KeyScheduler* scheduler);
  ~KeyReconciler() { parts_.scheduler.Stop(); }

  // The scheduler calls it at the start, every `poll`, and when it is woken.
  // step_order.h states the order of its work.
  void Step();
  KeyReport Report() const;
  DatabaseMode database_mode() const { return parts_.sharing.mode(); }

  // When the cluster activated this key, in Unix milliseconds by this host's clock.
  std::optional<int64_t> ActiveSince(KeyId id) const { return parts_.ledger.KnownActiveSince(id); }
  // Gives the keys their true ages, which planning needs.
  void CorrectKeyTimes(KeyRows* rows);
  // What the orders require and the members' answers do not confirm.
  std::vector<Unmet> FindUnmet(const KeyRows& rows) const;
  // Whether a key made in this store reaches every live member except the programs in `skip`.
  absl::Status CheckReach(const ClusterRows& rows, const std::vector<std::string>& skip = {});
  // Whether the host can read this node's key table. A server may be stalled, so it is not asked.
  bool SharesStoreWith(const std::string& name);
  // The known hosts that are not live in `view`, sorted.
  std::vector<std::string> DownHosts(const NodeView& view);
  // The keys that this node has removed or destroyed, for FindLockout.
  std::set<KeyId> FormerKeys() const;
  // This node leaves the cluster: its row is deleted and not written again.
  absl::Status DeleteOwnRow();
  // This replica is stopping: its row gets the code LEFT and is not written again. Only a running
  // member deletes that row, because a cluster without rows counts as a former cluster.
  // Returns whether a live member continues to use this database.
  bool MarkOwnRowLeft(std::chrono::milliseconds timeout);
  // Deletes what the keys know of a host that the roster has forgotten. Returns whether there was
  // anything.
  absl::StatusOr<bool> Forget(const std::string& name);
  // Waits a few seconds until the table is repaired, or the report names the access removals
  // that are still unconfirmed.
  void AwaitRepair();
  // Applies the key-encryption keys of a reload.
  void SetKeks(const KekRingRef& keks, bool accept_plain);
  // After a CA compromise: replaces the key at once, and destroys all older ones on this node.
  // STATE_UNWRITABLE, KEY_NOT_DESTROYED, DB_*.
  absl::Status ResetKey();
  // Tells the owner check which CAs and keys this node has by now.
  void UpdateIdentity() const;
  // As ClusterIdentity::Record.
  absl::Status RecordIdentity(bool is_forced = false) const;

  const KeySettings& settings() const { return options_; }
  LocalKeyring& keyring() { return parts_.keyring; }
  AccessRemovals& access() { return parts_.access; }
  StoreProbe& probe() { return parts_.probe; }
  KeyGossip& gossip() { return parts_.gossip; }
  // For the code in this directory, and for tests. The rest of the agent uses the methods above.
  KeyParts& parts() { return parts_; }

 private:
  // The phases of a step, in order.
  void BeginStep() ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  TableRead ReadTable(KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Replaces the next three if the table could not be read. `table` may be null.
  void ContinueWithoutTable(TableRead* loaded, KeyTable* table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void MaintainRows(KeyRows* rows, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void SwitchKeys(const KeyRows& rows, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void AdvanceKeyChange(const TableRead& loaded, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void SaveState(const TableRead& loaded) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void FinishStep(const TableRead& loaded, KeyTable* table, Instant begun)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  // These pass the points of step_order.h. ApplyLedger returns whether the ring changed.
  bool ApplyLedger(StepPoint point, bool is_needed = true)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  absl::Status SaveLedger(StepPoint point, bool is_needed = true)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void InstallKeys(StepPoint point) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  TableRead LoadKeys(KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void UpdateTableOrders(const KeyRows& rows, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  TableRead JudgeKeys(KeyRows rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool StoreTakenKeys(uint64_t newest, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void CacheBeforeSwitch() ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void AcknowledgeInstalled(const KeyRows& rows, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  std::optional<RotationPlan> DriveKeyChange(const TableRead& loaded, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void Publish(const absl::Status& status, const KeyRows* rows)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void AnswerMembers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  void FollowSystemsRow(TableRead* loaded, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  absl::Status ReadSystemsRowOnly();
  absl::Status DestroyOlderKeys(KeyTable& table);
  bool AwaitsFirstLabel() const;
  void Acknowledge(const KeyRows& rows, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  std::optional<ClusterRows> CountedRows(const KeyRows& rows) const;
  void ForgetRevoked(const KeyRows& rows, KeyTable& table);
  void ReportSharedRow(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void ObserveMembers(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  void DropExpiredRows(const KeyRows& rows, KeyTable& table);

  const KeyOptions options_;
  AgentEnv& env_;
  const int64_t started_ms_ = env_.SteadyMs();
  KeyParts parts_;

  mutable Mutex mutex_;
  KeyReport report_ ABSL_GUARDED_BY(mutex_);
  // Held while this node's row is written or deleted.
  Mutex row_mutex_ ABSL_ACQUIRED_BEFORE(mutex_);
  std::atomic<bool> has_left_{false};

  StepOrder order_ ABSL_GUARDED_BY(kKeyThread){options_.node};
  // The node does not have the keyring's ring yet.
  bool refresh_due_ ABSL_GUARDED_BY(kKeyThread) = false;
  // The first write of this step that failed.
  absl::Status write_status_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog store_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog taken_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog state_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog ack_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog blocked_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog damage_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog identity_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog retention_log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog provenance_log_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_RECONCILER_H_
