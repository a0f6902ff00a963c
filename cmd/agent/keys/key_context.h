// The state that the parts of key management share on one node.
//
// Threads: every member is safe on any thread. Ownership: the constructor's pointers are
// borrowed.
#ifndef SOTTO_CMD_AGENT_KEYS_KEY_CONTEXT_H_
#define SOTTO_CMD_AGENT_KEYS_KEY_CONTEXT_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "cmd/agent/agent_env.h"
#include "cmd/agent/hosts/roster.h"
#include "cmd/agent/hosts/roster_inputs.h"
#include "cmd/agent/keys/database/cluster_identity.h"
#include "cmd/agent/keys/database/evicted_rows.h"
#include "cmd/agent/keys/database/sharing_watch.h"
#include "cmd/agent/keys/database/table_orders.h"
#include "cmd/agent/keys/keyring/key_cache_keeper.h"
#include "cmd/agent/keys/keyring/local_keyring.h"
#include "cmd/agent/keys/revocation/key_ledger.h"
#include "cmd/agent/keys/rotation/rotation_plan.h"
#include "cmd/agent/keys/scheduling/key_scheduler.h"
#include "store/files/node_state.h"

namespace sotto {

// How long a `_sotto/keys` query waits for answers within one site.
inline constexpr int64_t kKeyQueryTimeoutMs = 1'000;
// How long a new host waits for a member to send the label of its first key.
inline constexpr int64_t kFirstLabelWaitMs = 60'000;

// Creates sotto's tables if they are missing and the role may do so, and returns the key table.
absl::StatusOr<std::shared_ptr<KeyTable>> OpenKeyTable(std::shared_ptr<Database> database,
                                                       const std::string& cluster,
                                                       KeyTable::Clock clock = nullptr);

struct KeyOptions {
  std::string cluster, node;
  std::chrono::milliseconds poll{10'000};
  RotationSettings rotation;
  uint64_t frames_max = 0;    // rotate after this node has encrypted this many frames; 0: never
  absl::Status table_status;  // the result of reading the table at the start
  bool from_cache = false;    // the node started with the keys of its cache
  std::shared_ptr<Database> database;  // may be down
  std::shared_ptr<LocalKeyring> keyring;
  std::shared_ptr<NodeState> state;
  std::shared_ptr<ClusterIdentity> identity =
      nullptr;                            // the owner check of `database`; may be null
  std::shared_ptr<KeyCacheKeeper> cache;  // may be null
  SharingWatch::Options sharing;
  bool may_create_tables = false;  // store.create
};

// Logs a status only when its code differs from the one before. One thread at a time.
class StatusLog {
 public:
  void Report(AgentEnv& env, std::string_view event, const absl::Status& status, LogLevel level);
  const std::string& code() const { return code_; }

 private:
  std::string code_;
};

struct KeyContext {
  KeyContext(KeyOptions key_options, AgentEnv* agent_env, Roster* hosts,
             KeyScheduler* key_scheduler);

  void Wake(KeyWake wake) const { scheduler.Wake(wake); }
  // Every step and command gets the key table here. SCHEMA_NOT_ALLOWED, DB_*. It may block.
  absl::StatusOr<std::shared_ptr<KeyTable>> Table();

  // ReplyWait for the farthest live member.
  int64_t MemberWaitMs(int64_t floor_ms, int trips) const;
  // A member may read its database or fetch a key before it answers.
  int64_t QueryTimeoutMs() const { return MemberWaitMs(kKeyQueryTimeoutMs, 5); }
  // How long to wait for a few of this node's steps, which take longer with a far database.
  int64_t StepsWaitMs(int64_t floor_ms) const;

  // Tells the owner check which CAs and keys this node has by now.
  void UpdateIdentity() const;
  // As ClusterIdentity::Record.
  absl::Status RecordIdentity(bool is_forced = false) const;

  // Whether this is a new host that has not reached a member yet.
  bool IsJoining() const;
  // Brings the roster and the sharing watch up to date, and stores them. STATE_UNWRITABLE.
  // `census` receives the roster's new census.
  absl::Status ObserveMembers(const KeyRows& rows, Roster::Census* census);
  // What the sharing watch and the roster know. `for_operator`: as SharingWatch::GetForOrder.
  StoreSharing Sharing(bool for_operator = false) const;
  // Removes the rows of hosts that use another store, were evicted, or were forgotten.
  void DropUncounted(ClusterRows* rows) const;
  // The hosts that DropUncounted removes from `rows`.
  std::set<std::string> Uncounted(const ClusterRows& rows) const;
  // The known hosts that are not live, sorted: they crashed, are cut off, or stopped cleanly.
  std::vector<std::string> Down(const ClusterRows& rows) const;
  // Whether most known members are live.
  bool SeesMajority() const;
  // Call it after a change of the Systems row. Another program may read that row.
  void WarnIfRowShared(const KeyRows& rows) const;
  // Gives a new key its number and its label, durably, before the key is written to the table.
  absl::Status NoteMade(const ClusterKey& key);
  // The write of that key failed. Retries must not push the real keys out of the lineage.
  void ForgetUnstored(KeyId id, KeyTable& table) const;
  // KeyTable::Replace, for a key that was just drawn.
  absl::Status ReplaceAtOnce(KeyTable& table, KeyTable::ReplaceParams params);

  const KeyOptions options;
  AgentEnv& env;
  Roster& roster;
  KeyScheduler& scheduler;
  const std::shared_ptr<Database> database = options.database;
  const std::shared_ptr<LocalKeyring> keyring = options.keyring;
  KeyLedger ledger;
  // An SQLite file has no logins.
  AccessRemovals access{options.cluster,
                        options.sharing.one_machine ? "" : options.sharing.state_dir};
  TableOrders orders{&env, options.node, database.get(), keyring.get(), &ledger, &access};
  EvictedRows evicted_rows{&ledger};
  SharingWatch sharing;

  std::atomic<bool> is_store_down{false};        // the last step could not read the table
  std::atomic<bool> own_store{false};            // this store may belong to this host alone
  std::atomic<bool> has_separate_stores{false};  // a known member uses another store
  std::atomic<bool> has_met_known_host{false};   // a host from before this start is live

 private:
  std::mutex mutex_;                 // guards table_
  std::shared_ptr<KeyTable> table_;  // null until the database has sotto's tables
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_KEY_CONTEXT_H_
