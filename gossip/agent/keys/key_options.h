// What the start (key_startup.h) hands to the reconciler.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_OPTIONS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_OPTIONS_H_

#include <memory>

#include "absl/status/status.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/key_cache_keeper.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "store/files/node_state.h"

namespace sotto {

struct KeyOptions : KeySettings {
  absl::Status table_status;           // the result of reading the table at the start
  std::shared_ptr<Database> database;  // may be down
  std::shared_ptr<LocalKeyring> keyring;
  std::shared_ptr<NodeState> state;
  std::shared_ptr<ClusterIdentity> identity;  // the owner check of `database`; may be null
  std::shared_ptr<KeyCacheKeeper> cache;      // may be null
  SharingWatch::Options sharing;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_OPTIONS_H_
