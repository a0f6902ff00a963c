// Reads the cluster keys for the start of a node.
//
// Threads: as plain functions; they block on the disk and the database.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_STARTUP_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_STARTUP_H_

#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/agent/keys/key_options.h"
#include "gossip/agent/keys/keyring/key_cache_keeper.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "sotto/agent_config.h"
#include "sotto/log.h"
#include "store/files/node_state.h"
#include "store/files/peer_book.h"
#include "store/sql/database.h"

namespace sotto {

struct KeyStartup {
  AgentConfig config;
  std::shared_ptr<NodeState> state;
  std::vector<KnownPeer> peers;  // remembered from earlier runs
  LogSink log = [](const LogRecord&) {};
  bool accept_rollback = false;  // trust a database that is older than this node, once
  // Write no key to the database before the node runs.
  bool is_read_only = false;
  std::shared_ptr<Database> database = nullptr;  // null: the one in `config`
  KeyTable::Clock unix_ms = nullptr;             // null: the system clock
  std::string ca_pem = {};                       // the trusted CAs; empty: those in `config`
  std::optional<KeyId> restored_key = {};        // limits `accept_rollback` to this active key
};

struct FirstKeys {
  std::shared_ptr<Database> database;  // may be down
  KeyPolicy policy;
  std::shared_ptr<ClusterIdentity> identity;
  std::shared_ptr<LocalKeyring> keyring;
  absl::Status table_status;  // what is wrong with the database, although there are keys to use
  bool from_cache = false;
};

// If the database is down, the keys come from the key cache, unless store.when_down forbids that.
// It refuses a restored database, unless SOTTO_ACCEPT_ROLLBACK lists the value in that error.
absl::StatusOr<FirstKeys> ReadFirstKeys(const KeyStartup& start, KekRingRef keks);

// Raises the boot number, which must be on disk before the node sends anything. The same write
// stores the key generation and the removed keys, so that a later start detects a rollback.
absl::Status RecordStart(const LocalKeyring& keyring, NodeState* state);

// The options of a KeyReconciler that continues with these keys. It also writes the key cache.
KeyOptions KeyOptionsOf(const KeyStartup& start, const FirstKeys& keys);

// The three steps above, for an agent. UNAVAILABLE if a running member can repair the database.
absl::StatusOr<KeyOptions> OpenKeys(const KeyStartup& start, KekRingRef keks);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_STARTUP_H_
