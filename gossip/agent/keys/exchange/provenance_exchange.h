// Copies each key's provenance between separate databases, as `origin` lines of the key history.
//
// Threads: Load and Store from the key thread; they block on the database, and the next step
// repeats what fails. The others from any thread. Ownership: the parts are borrowed.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_PROVENANCE_EXCHANGE_H_
#define SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_PROVENANCE_EXCHANGE_H_

#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/keyring/local_keyring.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/base/mutex.h"
#include "store/tables/key_table.h"

namespace sotto {

class ProvenanceExchange {
 public:
  struct Parts {
    const LocalKeyring& keyring;
    const SharingWatch& sharing;
  };

  explicit ProvenanceExchange(const Parts& parts) : parts_(parts) {}

  // Reads the provenance of new keys. Call it before the node can offer them.
  absl::Status Load(const KeyRows& rows, KeyTable& table) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Writes what members have sent for the keys in `rows`.
  absl::Status Store(const KeyRows& rows, KeyTable& table)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  // Whether the key came from `sotto keys import`. False until its provenance is loaded.
  bool IsImported(KeyId id) const;

  std::string Export() const;
  // The first report for a key of the ring counts. Returns whether there is something to store.
  bool Merge(std::string_view history);

 private:
  const Parts parts_;
  mutable Mutex mutex_;
  std::map<KeyId, KeyProvenance> known_ ABSL_GUARDED_BY(mutex_);

  // For each loaded key, whether the table has its provenance.
  std::map<KeyId, bool> is_stored_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_EXCHANGE_PROVENANCE_EXCHANGE_H_
