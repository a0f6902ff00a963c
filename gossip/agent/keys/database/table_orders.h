// Exchanges orders and labels between this node and its key table (docs/internals/rotation.md).
//
// The node learns the table's orders before it uses the table's keys. It stores its own orders in
// the transaction that stores a key. No reader can therefore get a key without its orders.
// Threads: every method from any thread. The tables that it returns block on the database.
// Errors of those tables: as key_table.h, and
//   EVICTED         the table has this node's eviction
//   RECORD_INVALID  the table has evictions that this node cannot verify, so it draws no key
//   STORE_EXPOSED   a restore has undone an access removal, so no key is written
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_ORDERS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_ORDERS_H_

#include <atomic>
#include <cstdint>
#include <set>
#include <string>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/database/access_removals.h"
#include "gossip/agent/keys/database/key_passing_rule.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/base/mutex.h"
#include "store/tables/key_table.h"

namespace sotto {

// For a start on a shared table, after `keyring` has read it. KEY_ROLLBACK: the active key misses a
// closed leak order. The table then gets this node's orders, so that running nodes replace the key.
absl::Status CheckKeyAtStart(const LocalKeyring& keyring, const std::string& state_dir,
                             const KeyTable& table);

class TableOrders {
 public:
  // What a write does if the table has evictions that no trusted CA signed.
  enum class IfForeign : uint8_t {
    kSkip,         // leave the table's orders as they are
    kRefuse,       // or hosts of two CAs would replace each other's keys without end
    kDiscardOnce,  // skip if they were discarded before, because another node maintains them
    kDiscard,      // for an operator's command
  };

  // The pointers are borrowed. `node` is this node's name.
  TableOrders(AgentEnv* env, std::string node, Database* database, LocalKeyring* keyring,
              KeyLedger* ledger, AccessRemovals* access)
      : env_(*env),
        node_(std::move(node)),
        database_(*database),
        keyring_(*keyring),
        ledger_(*ledger),
        access_(*access) {}

  // The same table, with the exchange in each read and each change.
  KeyTable Attach(const KeyTable& table, IfForeign if_foreign);
  // For the reconciler's read, and for KeyTable::RunHook. It also works during STORE_EXPOSED, so
  // no key may be written through it.
  KeyTable AttachForOrders(const KeyTable& table, IfForeign if_foreign);
  // Whether the table lacked one of this node's orders or labels at the last read.
  bool is_table_behind() const { return is_table_behind_ || access_.needs_update(); }

  // The node has loaded its cluster record. It read its first keys before that.
  void OnStart(bool from_cache);
  // False while the table may have an eviction or a closed leak order that this node lacks.
  bool may_pass_keys() const { return may_pass_keys_; }

 private:
  // How the table's evictions compare with this node's.
  struct Comparison {
    KeyLedger::EvictionOrdersRef own;
    bool is_same = false;
    uint64_t foreign = 0;  // a hash of the lines that this node cannot verify; 0: none
  };

  // The only writer of may_pass_keys_.
  void Decide(const KeyPassingFacts& facts);
  absl::Status Exchange(SqlTransaction& transaction, const KeyRows& rows, bool is_locked,
                        IfForeign if_foreign);
  // Merges the table's leak orders and labels, and writes what the table lacks. Only the write can
  // fail.
  absl::Status ExchangeLabels(SqlTransaction& transaction, const KeyRows& rows,
                              const Comparison& evictions, bool is_locked, IfForeign if_foreign)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::StatusOr<Comparison> LearnEvictions(SqlTransaction& transaction, uint64_t digest)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // EVICTED: the lines evict this node, which then stops using the database.
  absl::Status MergeEvictions(std::string_view lines);
  // Whether the table's orders may be overwritten.
  absl::StatusOr<bool> MayWrite(uint64_t foreign, IfForeign if_foreign)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  AgentEnv& env_;
  const std::string node_;
  Database& database_;
  LocalKeyring& keyring_;
  KeyLedger& ledger_;
  AccessRemovals& access_;
  std::atomic<bool> is_table_behind_{false}, may_pass_keys_{false}, has_started_{false};

  Mutex mutex_;  // taken inside a transaction
  KeyLedger::EvictionOrdersRef confirmed_
      ABSL_GUARDED_BY(mutex_);                      // the table was seen to have these lines
  uint64_t discarded_ ABSL_GUARDED_BY(mutex_) = 0;  // as Comparison::foreign
  uint64_t settled_ ABSL_GUARDED_BY(mutex_) = 0;    // a hash of both sides when they last agreed
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_TABLE_ORDERS_H_
