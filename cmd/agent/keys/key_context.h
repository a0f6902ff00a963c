// The state that the parts of key management share on one node.
//
// Threads: every member is safe on any thread. Ownership: the host is borrowed.
#ifndef SOTTO_CMD_AGENT_KEYS_KEY_CONTEXT_H_
#define SOTTO_CMD_AGENT_KEYS_KEY_CONTEXT_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "cmd/agent/hosts/roster.h"
#include "cmd/agent/keys/database/evicted_rows.h"
#include "cmd/agent/keys/database/sharing_watch.h"
#include "cmd/agent/keys/database/table_orders.h"
#include "cmd/agent/keys/key_host.h"
#include "cmd/agent/keys/keyring/key_cache_keeper.h"
#include "cmd/agent/keys/keyring/local_keyring.h"
#include "cmd/agent/keys/revocation/key_ledger.h"
#include "cmd/agent/keys/rotation/rotation_plan.h"
#include "store/files/node_state.h"

namespace sotto {

struct KeyOptions {
  std::string cluster, node;
  std::chrono::milliseconds poll{10'000};
  RotationSettings rotation;
  uint64_t frames_max = 0;    // rotate after this node has encrypted this many frames; 0: never
  absl::Status table_status;  // the result of reading the table at the start
  bool from_cache = false;    // the node started with the keys of its cache
  LogSink log;                // null: the node's
  std::shared_ptr<NodeState> state;
  KeyCacheKeeper* cache = nullptr;  // borrowed; may be null
  SharingWatch::Options sharing;
  Roster::Options roster;
  bool may_create_tables = false;  // store.create
};

// Logs a status only when its code differs from the one before. One thread at a time.
class StatusLog {
 public:
  void Report(KeyHost& host, std::string_view event, const absl::Status& status, LogLevel level);
  const std::string& code() const { return code_; }

 private:
  std::string code_;
};

struct KeyContext {
  KeyContext(KeyOptions key_options, KeyHost* key_host, std::shared_ptr<KeyAgent> key_agent);

  void UpdateRoster(const NodeView& view);
  // Brings the roster and the sharing watch up to date, and stores them. STATE_UNWRITABLE.
  // `census` receives the roster's new census.
  absl::Status ObserveMembers(const KeyRows& rows, Roster::Census* census);
  // What the sharing watch and the roster know. `for_operator`: as SharingWatch::GetForOrder.
  StoreSharing Sharing(bool for_operator = false) const;
  // Removes the rows of hosts that use another store, were evicted, or were forgotten.
  void DropUncounted(KeyRows* rows) const;
  // The hosts that DropUncounted removes from `rows`.
  std::set<std::string> Uncounted(const KeyRows& rows) const;
  // The known hosts that are not live, sorted: they crashed, are cut off, or stopped cleanly.
  std::vector<std::string> Down(const KeyRows& rows) const;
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
  KeyHost& host;
  const std::shared_ptr<KeyAgent> agent;
  KeyLedger ledger;
  TableOrders orders{&host, agent.get(), &ledger};
  EvictedRows evicted_rows{&ledger};
  Roster roster;
  SharingWatch sharing;

  std::atomic<bool> store_away{false};          // the last step could not read the table
  std::atomic<bool> own_store{false};           // this store may belong to this host alone
  std::atomic<bool> is_apart{false};            // a known member uses another store
  std::atomic<bool> has_met_known_host{false};  // a host from before this start is live
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_KEY_CONTEXT_H_
