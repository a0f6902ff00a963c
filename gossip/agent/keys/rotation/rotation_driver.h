// Moves a key change forward without an operator: prepares, spreads, activates and removes keys.
//
// Three things start a change: the schedule, a newest key that is not fresh (key_labels.h), and an
// automatic key in the table. The node that made a key drives its change. The leader drives too,
// and the next members in name order step in after a delay. Several drivers are harmless, because
// every step is one transaction of key_table.h that can be repeated.
// Threads: Drive, NeedsAllMembers and StandBy on the key thread; the rest on any but the strand.
// They block on the database.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_ROTATION_ROTATION_DRIVER_H_
#define SOTTO_GOSSIP_AGENT_KEYS_ROTATION_ROTATION_DRIVER_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/database/key_store.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/database/table_orders.h"
#include "gossip/agent/keys/exchange/key_gossip.h"
#include "gossip/agent/keys/exchange/key_survey.h"
#include "gossip/agent/keys/exchange/provenance_exchange.h"
#include "gossip/agent/keys/key_hosts.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/agent/keys/status_log.h"
#include "gossip/base/mutex.h"

namespace sotto {

// Measures how long a condition on one key has held, by the steady clock.
class KeyTimer {
 public:
  int64_t ElapsedMs(KeyId id, int64_t now_ms) {
    if (std::exchange(id_, id) != id) since_ms_ = now_ms;
    return now_ms - since_ms_;
  }
  void Reset() { id_.reset(); }

 private:
  std::optional<KeyId> id_;
  int64_t since_ms_ = 0;
};

// This node's position among the live members in name order. The leader has 0.
size_t RankAmong(const std::vector<LivingMember>& living, const std::string& self);
// How long the member at `rank` leaves urgent work to the members before it.
int64_t TakeOverDelayMs(size_t rank);

class RotationDriver {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    LocalKeyring& keyring;
    KeyLedger& ledger;
    TableOrders& orders;
    SharingWatch& sharing;
    const KeyHosts& hosts;
    KeyStore& store;
    const KeyGossip& gossip;
    KeySurvey& survey;
    SharedRowReports& shared_rows;
    const KeyRemovals& removals;
    const ProvenanceExchange& provenance;
  };

  explicit RotationDriver(const Parts& parts) : parts_(parts) {}

  // Does the step that is due. Returns the plan, with the step's failure in `blocked`; nothing
  // while this node waits for answers that may change it.
  std::optional<RotationPlan> Drive(const ClusterRows& rows, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Whether this node has work that depends on the members' rows. Most members never have any.
  bool NeedsAllMembers(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Replaces Drive while NeedsAllMembers is false.
  RotationPlan StandBy(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Applies another host's --retire-after to this table and to `rows`. DB_*.
  absl::Status ApplyRetention(KeyRows* rows, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  // For an operator's command: adds a new key, or returns the prepared one. This node then drives
  // an automatic key.
  absl::StatusOr<KeyTable::Prepared> Prepare(KeyTable& table, KeyTable::PrepareParams params);
  // Returns the newest key if it is fresh, and otherwise prepares its replacement now.
  // `skip`: programs that manage their own keys. STORE_NOT_SHARED, DB_*.
  absl::StatusOr<KeyTable::Prepared> Replace(KeyTable& table, const std::string& actor,
                                             const std::vector<std::string>& skip);
  // The error that Prepare would return, or Replace if `replaces`. It runs their transaction, and
  // rolls it back before the key is written.
  absl::Status Rehearse(KeyTable& table, bool replaces, const std::vector<std::string>& skip);
  // Prepares the key that somebody wrote into the Systems row. Errors: as KeyTable::TakeExternal.
  // `is_urgent`: a full shared table loses its oldest key even if a host needs it. A separate
  // database always does, because a returning host needs only the key's hand-over secret.
  absl::Status ImportSystemsKey(KeyTable& table, bool is_urgent);

  struct Activation {
    uint64_t generation = 0;
    std::string actor;
    // Other members use the key already, so a delay would protect nobody.
    bool follows_members = false;
    std::vector<std::string> skip = {};           // members that need not hold the key
    std::optional<int64_t> retire_after_ms = {};  // nothing: the setting
  };
  // Every prepared key becomes active here, whether this node drives the change, follows other
  // members or obeys an operator. An active key is OK.
  // KEY_NOT_SPREAD, KEY_STATE, KEY_UNKNOWN, DB_*.
  absl::Status Activate(const Activation& activation, const ClusterRows& rows,
                        const std::vector<LivingMember>& living, KeyTable& table);
  // Whether Activate would refuse for a few more seconds, because this node has just started.
  bool AwaitsMemberList(const Activation& activation, const ClusterRows& rows,
                        const std::vector<LivingMember>& living) const;

 private:
  // Makes `params` replace the newest key, unless the new key cannot reach a live member.
  absl::Status PlanForCommand(const ClusterRows& rows, const std::vector<std::string>& skip,
                              KeyTable::PrepareParams* params) const;
  absl::Status RemoveSpareKey(KeyTable& table, const std::string& actor);
  bool IsLessSafe(const KeyRow& key, const KeyRows& rows) const;
  void Follow(const ClusterRows& rows, const std::vector<LivingMember>& living, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  absl::StatusOr<KeyTable::Prepared> AddKey(KeyTable table, KeyTable::PrepareParams params);
  // Why the table's newest key must be replaced; empty if it need not be.
  std::string WhyReplace(const KeyRows& rows) const;
  bool IsDueToFollow(const KeyRow& next, const ClusterRows& rows,
                     const std::vector<LivingMember>& living);
  RotationPlan Plan(const ClusterRows& rows, const std::vector<LivingMember>& living)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  std::optional<RotationPlan> PlanStale(const ClusterRows& rows,
                                        const std::vector<LivingMember>& living, size_t rank)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool IsTurnToReplace(const KeyRows& rows, size_t rank) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool Leads(const KeyRows& rows, size_t rank) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool IsWorn() const;
  bool DrivesNext(const KeyRow& next, size_t rank) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  std::vector<LivingMember> WithSettled(std::vector<LivingMember> living,
                                        const KeyRows& rows) const;
  bool AsksFirst(const RotationPlan& plan, const KeyRows& rows)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  absl::Status CheckSharedRows(const ClusterRows& rows, const std::vector<LivingMember>& living);
  void NoteMembers(const std::vector<LivingMember>& living)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool IsLearningMembers() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  bool AsksBeforeSchedule(const KeyRows& rows, const std::vector<LivingMember>& living)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  absl::Status DoStep(const RotationPlan& plan, const ClusterRows& rows,
                      const std::vector<LivingMember>& living, KeyTable& table);
  void Announce(const KeyRows& rows, const std::vector<LivingMember>& living)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  const Parts parts_;
  const int64_t started_ms_ = parts_.env.SteadyMs();
  Mutex mutex_;
  std::optional<KeyId> made_ ABSL_GUARDED_BY(mutex_);  // the last key that this process made

  KeyTimer stale_ ABSL_GUARDED_BY(kKeyThread);
  KeyTimer prepared_ ABSL_GUARDED_BY(kKeyThread);
  KeyTimer overdue_ ABSL_GUARDED_BY(kKeyThread);
  std::optional<int64_t> met_ms_
      ABSL_GUARDED_BY(kKeyThread);                      // when another member was first seen live
  uint64_t first_ask_ ABSL_GUARDED_BY(kKeyThread) = 0;  // the question that a step waits for
  bool has_asked_first_ ABSL_GUARDED_BY(kKeyThread) = false;
  bool has_asked_for_schedule_ ABSL_GUARDED_BY(kKeyThread) = false;
  std::optional<KeyId> retained_ ABSL_GUARDED_BY(kKeyThread);  // ApplyRetention is done with it
  std::optional<KeyId> settled_ ABSL_GUARDED_BY(kKeyThread);   // this node has announced it
  StatusLog follow_log_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_ROTATION_ROTATION_DRIVER_H_
