// Key management of one node, without a thread or a clock (docs/internals/rotation.md, decision
// 0028).
//
// Each Step reads the key table, gives the node its key ring, stores what members sent, and works
// toward what the orders and the schedule require. The last good ring stays in use whatever happens
// to the database. ARCHITECTURE.md follows a rotation through the parts.
// Threads: Step from the key thread, and it blocks on the database. The rest from any thread.
// Ownership: the constructor's pointers are borrowed.
#ifndef SOTTO_CMD_AGENT_KEYS_KEY_RECONCILER_H_
#define SOTTO_CMD_AGENT_KEYS_KEY_RECONCILER_H_

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/agent/keys/database/key_row_watch.h"
#include "cmd/agent/keys/database/key_store.h"
#include "cmd/agent/keys/database/member_sampler.h"
#include "cmd/agent/keys/database/store_probe.h"
#include "cmd/agent/keys/database/table_repair.h"
#include "cmd/agent/keys/exchange/key_gossip.h"
#include "cmd/agent/keys/exchange/key_survey.h"
#include "cmd/agent/keys/key_hosts.h"
#include "cmd/agent/keys/key_options.h"
#include "cmd/agent/keys/legacy/key_removals.h"
#include "cmd/agent/keys/revocation/leak_cleanup.h"
#include "cmd/agent/keys/rotation/rotation_driver.h"
#include "cmd/agent/keys/status_log.h"
#include "cmd/agent/keys/unmet.h"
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
  ~KeyReconciler() { scheduler_.Stop(); }

  // The scheduler calls it at the start, every `poll`, and when it is woken.
  void Step();
  KeyReport Report() const;

  // Gives the keys their true ages, which planning needs.
  void CorrectKeyTimes(KeyRows* rows);
  // What the orders require and the members' answers do not confirm.
  std::vector<Unmet> FindUnmet(const KeyRows& rows) const;
  // Whether a key made in this store reaches every live member except the programs in `skip`.
  absl::Status CheckReach(const ClusterRows& rows, const std::vector<std::string>& skip = {});
  // This node leaves the cluster: its row is deleted and not written again.
  absl::Status DeleteOwnRow();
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
  AgentEnv& env() { return env_; }
  KeyScheduler& scheduler() { return scheduler_; }
  Database& database() { return database_; }
  Roster& roster() { return roster_; }
  LocalKeyring& keyring() { return keyring_; }
  KeyLedger& ledger() { return ledger_; }
  AccessRemovals& access() { return access_; }
  TableOrders& orders() { return orders_; }
  SharingWatch& sharing() { return sharing_; }
  KeyHosts& hosts() { return hosts_; }
  KeyStore& store() { return store_; }
  StoreProbe& probe() { return probe_; }
  KeyGossip& gossip() { return gossip_; }
  KeySurvey& survey() { return survey_; }
  RotationDriver& driver() { return driver_; }
  LeakCleanup& cleanup() { return cleanup_; }
  MemberSampler& sampler() { return sampler_; }
  TableRepair& repair() { return repair_; }

 private:
  TableRead LoadKeys(KeyTable& table);
  TableRead ReadTable(KeyTable& table);
  bool StoreTakenKeys(uint64_t newest, KeyTable& table);
  void FollowSystemsRow(TableRead* loaded, KeyTable& table);
  absl::Status ReadSystemsRowOnly();
  absl::Status DestroyOlderKeys(KeyTable& table);
  bool AwaitsFirstLabel() const;
  void RefreshNode();
  void Acknowledge(const KeyRows& rows, KeyTable& table);
  void Reconcile(TableRead* loaded, KeyTable& table);
  std::optional<RotationPlan> DriveKeyChange(const TableRead& loaded, KeyTable& table);
  std::optional<ClusterRows> CountedRows(const KeyRows& rows) const;
  void ForgetRevoked(const KeyRows& rows, KeyTable& table);
  void ObserveMembers(const KeyRows& rows);
  void DropExpiredRows(const KeyRows& rows, KeyTable& table);
  void Publish(const absl::Status& status, const KeyRows* rows);

  const KeyOptions options_;
  AgentEnv& env_;
  Roster& roster_;
  KeyScheduler& scheduler_;
  Database& database_ = *options_.database;
  LocalKeyring& keyring_ = *options_.keyring;
  const int64_t started_ms_ = env_.SteadyMs();

  // Each part locks its own state, and borrows only parts that precede it.
  KeyLedger ledger_{&keyring_, options_.state};
  SharingWatch sharing_{options_.sharing};
  // An SQLite file has no logins.
  AccessRemovals access_{options_.cluster, sharing_.is_file() ? "" : options_.sharing.state_dir};
  TableOrders orders_{&env_, options_.node, &database_, &keyring_, &ledger_, &access_};
  EvictedRows evicted_rows_{&ledger_};
  KeyHosts hosts_{{options_, env_, roster_, ledger_, sharing_}};
  KeyStore store_{{options_, env_, options_.database, keyring_, ledger_}};
  KeyRemovals removals_{{options_, env_, scheduler_, roster_, keyring_, ledger_, sharing_}};
  KeyGossip gossip_{{options_, env_, scheduler_, roster_, keyring_, ledger_, access_, orders_,
                     evicted_rows_, sharing_, hosts_, store_, removals_}};
  KeySurvey survey_{{options_, env_, scheduler_, roster_, keyring_, ledger_, sharing_}};
  RotationDriver driver_{{options_, env_, scheduler_, keyring_, ledger_, orders_, sharing_, hosts_,
                          store_, gossip_, survey_}};
  LeakCleanup cleanup_{{options_, env_, scheduler_, roster_, ledger_, sharing_, hosts_, survey_}};
  TableRepair repair_{{options_, env_, scheduler_, roster_, keyring_, ledger_, access_, orders_,
                       sharing_, hosts_, store_, survey_}};
  StoreProbe probe_{{options_, env_, scheduler_, database_, roster_, sharing_, hosts_, survey_}};

  mutable Mutex mutex_;
  KeyReport report_ ABSL_GUARDED_BY(mutex_);
  Mutex row_mutex_;  // held while this node's row is written or deleted
  bool has_left_ ABSL_GUARDED_BY(row_mutex_) = false;

  // Only the key thread uses these.
  MemberSampler sampler_{{options_, env_, evicted_rows_, sharing_}};
  KeyRowWatch row_watch_{{options_, env_, database_}};
  bool refresh_due_ = false;   // the node does not have the keyring's ring yet
  absl::Status write_status_;  // the first write of this step that failed
  StatusLog store_log_, taken_log_, state_log_, ack_log_, blocked_log_, damage_log_, identity_log_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_KEY_RECONCILER_H_
