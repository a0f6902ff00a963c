// This node's access to the key table, and the bookkeeping that goes with writing a new key.
//
// Threads: any. Only is_down is safe on the node's strand, because the other calls can block.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_STORE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_STORE_H_

#include <atomic>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/base/mutex.h"
#include "store/sql/database.h"
#include "store/tables/key_table.h"

namespace sotto {

// Creates sotto's tables if they are missing and the role may do so, and returns the key table.
absl::StatusOr<std::shared_ptr<KeyTable>> OpenKeyTable(std::shared_ptr<Database> database,
                                                       const std::string& cluster,
                                                       KeyTable::Clock clock = nullptr);

class KeyStore {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    const std::shared_ptr<Database>& database;
    LocalKeyring& keyring;
    KeyLedger& ledger;
  };

  explicit KeyStore(const Parts& parts) : parts_(parts) {}

  // Every step and command gets the key table here. SCHEMA_NOT_ALLOWED, DB_*. It may block.
  absl::StatusOr<std::shared_ptr<KeyTable>> Table();
  // Whether the last step could not read the table. Only the step sets it.
  bool is_down() const { return is_down_; }
  void set_down(bool is_down) { is_down_ = is_down; }

  // Call it after a change of the Systems row. Another program may read that row.
  void WarnIfRowShared(const KeyRows& rows) const;
  // Gives a new key its number and its label, durably, before the key is written to the table.
  absl::Status NoteMade(const ClusterKey& key);
  // The write of that key failed. Retries must not push the real keys out of the lineage.
  void ForgetUnstored(KeyId id, KeyTable& table) const;
  // KeyTable::Replace, for a key that was just drawn.
  absl::Status ReplaceAtOnce(KeyTable& table, KeyTable::ReplaceReason reason,
                             KeyTable::ReplaceParams params);

 private:
  const Parts parts_;
  std::atomic<bool> is_down_{parts_.settings.from_cache};
  Mutex mutex_;
  std::shared_ptr<KeyTable> table_
      ABSL_GUARDED_BY(mutex_);  // null until the database has sotto's tables
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_STORE_H_
