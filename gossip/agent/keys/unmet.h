// A security goal that does not hold yet. It shows in health until it holds.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_UNMET_H_
#define SOTTO_GOSSIP_AGENT_KEYS_UNMET_H_

#include <string>
#include <vector>

#include "absl/status/status.h"

namespace sotto {

struct Unmet {
  std::string code;
  std::string message;               // what is unmet, why, and the command that helps
  std::vector<std::string> members;  // the hosts that block it, if they are known
  std::string error = {};            // the code of the database error behind it, if any
};

// "gw-1, gw-2, gw-3 and 4 more".
std::string NameList(const std::vector<std::string>& names);

// KEY_EXPOSED: the cluster still uses a key that must be replaced. `blocked`: why it cannot be.
Unmet KeyStillInUse(const std::string& key, bool has_leaked, std::vector<std::string> waits_for,
                    const absl::Status& blocked);
// KEY_NOT_DESTROYED: leaked keys are still accepted, because hosts that are `down` or `behind` may
// need them.
Unmet KeysStillNeeded(const std::vector<std::string>& down, const std::vector<std::string>& behind);
// KEY_NOT_DESTROYED: these members have not confirmed the order to destroy keys.
Unmet KeysNotConfirmed(std::vector<std::string> members);
// STORE_EXPOSED: evicted hosts may still be able to read the shared database.
Unmet StoreStillReadable(std::vector<std::string> hosts);
// STORE_EXPOSED: evicted hosts wrote to the database after `evict --access-removed`.
Unmet StoreUsedByEvicted(std::vector<std::string> hosts);
// STORE_EXPOSED: the database has lost the confirmation that these hosts have no access.
Unmet StoreLoginsRestored(std::vector<std::string> hosts);
// The steps that remove an evicted host's database access.
std::string RemoveAccessAdvice(const std::string& host);
// STATE_UNWRITABLE and STATE_CORRUPT, on `node`.
Unmet StateNotWritten(const std::string& node, const absl::Status& why);
Unmet StateDamaged(const absl::Status& why, std::vector<std::string> down);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_UNMET_H_
