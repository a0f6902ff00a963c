// The keys of a node that a program embeds: read once for its start, and kept as a daemon keeps
// them from then on.
//
// Threads: as a plain function; it blocks on disk and database.
#ifndef SOTTO_STORE_KEYS_KEPT_KEYS_H_
#define SOTTO_STORE_KEYS_KEPT_KEYS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "crypto/keyring.h"
#include "gossip/key_courier.h"
#include "store/files/node_state.h"
#include "store/keys/rotation_plan.h"

namespace sotto {

struct KeySources {
  std::string cluster, node;
  std::string store;     // URL
  std::string password;  // of a database server's user: a source of secret_source.h
  std::string kek;       // a source of kek_source.h; empty: none
  std::shared_ptr<NodeState> state;
  RotationSettings rotation;
};

struct KeptKeys {
  std::vector<ClusterKeyRef> keys;     // the key to seal with first
  std::shared_ptr<KeyCourier> keeper;  // for NodeOptions::courier
};

// What the state folder is to remember of the keys is durable on return. The message of an error
// begins with "kek", "store" or "state".
absl::StatusOr<KeptKeys> ReadKeptKeys(const KeySources& sources);

}  // namespace sotto

#endif  // SOTTO_STORE_KEYS_KEPT_KEYS_H_
