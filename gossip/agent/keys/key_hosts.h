// Which hosts count in a key change. Combines the roster, the sharing watch and the member rows.
//
// Threads: any. Observe writes to the disk.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_KEY_HOSTS_H_
#define SOTTO_GOSSIP_AGENT_KEYS_KEY_HOSTS_H_

#include <atomic>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/revocation/key_ledger.h"

namespace sotto {

class KeyHosts {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    Roster& roster;
    const KeyLedger& ledger;
    SharingWatch& sharing;
  };

  explicit KeyHosts(const Parts& parts) : parts_(parts) {}

  // Whether this is a new host that has not reached a member yet.
  bool IsJoining() const;
  // Brings the roster and the sharing watch up to date, and stores them. STATE_UNWRITABLE.
  absl::Status Observe(const KeyRows& rows);
  // What the sharing watch and the roster know. `for_operator`: as SharingWatch::GetForOrder.
  StoreSharing Sharing(bool for_operator = false) const;
  // Removes the rows of hosts that use another store, were evicted or were forgotten, and those of
  // replicas that have stopped.
  void DropUncounted(ClusterRows* rows) const;
  // The hosts whose rows DropUncounted removes, also those that `rows` lacks.
  std::set<std::string> Uncounted(const ClusterRows& rows) const;
  // The known hosts that are not live, sorted: they crashed, are cut off, or stopped cleanly.
  std::vector<std::string> Down(const ClusterRows& rows) const;
  // The hosts that can read a new key from this node's database server: those that kept a row up
  // to date until they went down, and in the mode kShared also those in `rows`.
  std::set<std::string> InDatabase(const ClusterRows& rows = {}) const;
  // Whether most known members are live.
  bool SeesMajority() const;
  // Whether a host from before this start has been live since.
  bool has_met_known_host() const { return has_met_known_host_; }

 private:
  bool Counts(const KeyMember& row, const Roster::Census& census) const;

  const Parts parts_;
  const std::vector<std::string> known_at_start_ = parts_.roster.Down();
  std::atomic<bool> has_met_known_host_{false};
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_KEY_HOSTS_H_
