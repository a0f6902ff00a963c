// Repairs a key table that is behind or lost, as after a restore or a failover to a lagging
// replica.
//
// A table that is merely behind gets this node's keys back. If it has changed in another way
// meanwhile, it gets a new key with a generation above all, which every node can follow. A repair
// only raises the active generation, so repairs by several nodes converge.
// Threads: Restore from any thread; the rest from the reconciler. They block on the database.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_REPAIR_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_REPAIR_H_

#include <cstdint>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/access_removals.h"
#include "gossip/agent/keys/database/key_store.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/database/table_orders.h"
#include "gossip/agent/keys/exchange/key_survey.h"
#include "gossip/agent/keys/key_hosts.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/rotation/rotation_driver.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/agent/keys/status_log.h"

namespace sotto {

// A node that cannot start on an outdated table says so in its row. The running nodes may have
// missed the lost keys, and would otherwise never notice.
void RecordRefusedStart(const LocalKeyring& keyring, KeyTable& table);
// The highest generation above the active one that such a row names; 0 if there is none.
// A row that was stored without the owner check may be from another cluster, so it counts only if
// the roster knows the host.
uint64_t LostGeneration(const KeyRows& rows, const Roster& roster);

class TableRepair {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    Roster& roster;
    const LocalKeyring& keyring;
    KeyLedger& ledger;
    const AccessRemovals& access;
    TableOrders& orders;
    const SharingWatch& sharing;
    const KeyHosts& hosts;
    KeyStore& store;
    KeySurvey& survey;
  };

  explicit TableRepair(const Parts& parts) : parts_(parts) {}

  // Once the cluster has its own Systems row, it never falls back to the shared one. The ledger and
  // the database both record this, because a restore or a new host lacks one of them.
  void KeepOwnRow(KeyRows* rows, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // KEY_ROLLBACK if the table has lost this node's key, and following it would undo an eviction or
  // the response to a leak, or would take another cluster's key.
  absl::Status Check(const KeyRows& rows) const;
  // Whether another program may be about to load its data. The step must then write nothing, so
  // `look` becomes unread and gets the reason.
  bool AwaitsDataLoad(TableRead* look, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Repairs the table if `look` shows a fault and it is this node's turn. Returns whether it did.
  bool Run(const TableRead& look, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Whether the table needs a repair that must wait for `sotto evict --access-removed`. As above,
  // `look` then becomes unread and gets the reason.
  bool AwaitsConfirmation(TableRead* look) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Logs the manually written keys that the active key has replaced before their activation.
  void LogSkippedKeys(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // `sotto keys verify --repair`: creates missing tables, and writes this node's keys back.
  // KEY_STATE: nothing needs a repair.
  absl::Status Restore(KeyTable& table, const std::string& actor);

 private:
  enum class Fault : uint8_t { kNone, kLost, kBehind, kDiverged };

  bool LeaveForeignRow(const KeyRows& rows, KeyTable& table);
  Fault Diagnose(const TableRead& look) const;
  int64_t DelayMs(Fault fault, const TableRead& look) const;
  std::vector<KeyTable::HeldKey> HeldKeys() const;
  absl::Status WriteBack(KeyTable table, const std::string& actor, bool may_create);
  // `manual`: an operator's key to activate instead of a drawn one; may be null.
  absl::Status WriteNewKey(KeyTable table, const std::string& actor, const KeyRows& rows,
                           const ClusterKeyRef& manual);

  const Parts parts_;

  KeyTimer timer_ ABSL_GUARDED_BY(kKeyThread);
  // AwaitsConfirmation has postponed the repair, so it needs no further delay.
  bool was_postponed_ ABSL_GUARDED_BY(kKeyThread) = false;
  KeyId logged_active_ ABSL_GUARDED_BY(kKeyThread);
  bool has_foreign_tables_ ABSL_GUARDED_BY(kKeyThread) = false;
  int64_t next_table_search_ms_ ABSL_GUARDED_BY(kKeyThread) = 0;  // on the steady clock
  StatusLog log_ ABSL_GUARDED_BY(kKeyThread);
  StatusLog marker_log_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_REPAIR_H_
