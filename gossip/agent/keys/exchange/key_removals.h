// Acts on the "-FINGERPRINT" words of `_sotto/keys` queries, where hosts have a store each.
//
// A member sends the word for a key that it has removed, or for a prepared key that it has
// abandoned. The word counts for a minute and is not stored.
// Threads: the On methods from any thread, without blocking; Apply from the reconciler.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_REMOVALS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_REMOVALS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/base/mutex.h"

namespace sotto {

class KeyRemovals {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    const Roster& roster;
    LocalKeyring& keyring;
    KeyLedger& ledger;
    const SharingWatch& sharing;
  };

  explicit KeyRemovals(const Parts& parts) : parts_(parts) {}

  // The first member that announces a key is taken as its maker.
  void OnAnnounced(KeyId id, std::string_view member);
  void OnRemoved(KeyId id, std::string_view member);
  // The member that has ordered the removal of this key; empty if none has.
  std::string OrderedBy(KeyId id) const;
  // Changes `rows` to match. `in_use`: a key that members already encrypt with. Returns whether the
  // keyring's ring may have changed.
  bool Apply(std::optional<KeyId> in_use, KeyRows* rows, KeyTable& table);

 private:
  struct Removal {
    int64_t until_ms = 0;
    std::string by;
    bool is_by_maker = false;
    bool is_maker_known = false;
    bool is_abandoned = false;
  };
  // Returns whether the key is gone.
  bool ApplyTo(KeyRow* row, Removal* removal, bool is_in_use, KeyTable& table);

  const Parts parts_;
  mutable Mutex mutex_;
  std::map<KeyId, std::string> makers_ ABSL_GUARDED_BY(mutex_);
  std::map<KeyId, Removal> removals_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_KEY_REMOVALS_H_
