// Destroys leaked keys: the second half of `sotto keys rotate --now`.
//
// A leaked key is destroyed only after every known member encrypts with a newer key,
// except the hosts that the operator agreed to lock out. Otherwise two sides of a partition could
// destroy the last key that they share.
// Threads: Finish and RemoveDestroyed from the reconciler; the rest from any thread.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_LEAK_CLEANUP_H_
#define SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_LEAK_CLEANUP_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/hosts/roster.h"
#include "gossip/agent/keys/database/sharing_watch.h"
#include "gossip/agent/keys/exchange/key_survey.h"
#include "gossip/agent/keys/key_hosts.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/rotation/rotation_driver.h"
#include "gossip/agent/keys/scheduling/key_scheduler.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/base/mutex.h"

namespace sotto {

class LeakCleanup {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    KeyScheduler& scheduler;
    const Roster& roster;
    KeyLedger& ledger;
    const SharingWatch& sharing;
    const KeyHosts& hosts;
    KeySurvey& survey;
  };

  explicit LeakCleanup(const Parts& parts) : parts_(parts) {}

  // Records that every existing key has leaked. This node finishes the work without the hosts in
  // `lock_out`, also after a restart. Blocks on the disk. STATE_UNWRITABLE: the order applies, but
  // is not on disk yet.
  absl::Status Begin(std::set<std::string> lock_out);
  // Destroys retired keys on every member. Blocks on the disk.
  absl::Status Destroy(const std::set<KeyId>& ids);

  // Removes the rows of destroyed keys. Returns whether it removed one.
  absl::StatusOr<bool> RemoveDestroyed(const KeyRows& rows, KeyTable& table);
  // Orders the leaked keys destroyed once that is safe, and sends the order to the members.
  // Returns whether it is this node's turn. The work is then done only if `all` is not null.
  bool Finish(const KeyRows& rows, const ClusterRows* all)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  // The hosts that are down, as this node or a member knows. A member that joined later has never
  // seen them.
  std::set<std::string> DownAnywhere(const ClusterRows& rows) const;
  // KeyHosts::InDatabase, without the hosts that another user of this database disputes.
  std::set<std::string> InDatabase(const ClusterRows& rows) const;
  // The hosts of DownAnywhere that cannot read a new key from the database.
  std::set<std::string> WouldLockOut(const ClusterRows& rows) const;
  // The known hosts that may still need a leaked key, sorted.
  std::vector<std::string> Needing(const ClusterRows& rows) const;
  // The supported members that have not confirmed this node's orders, sorted: the live ones,
  // and those that this node's order was meant for.
  std::vector<std::string> Unconfirmed(const ClusterRows& rows) const;
  // The members that may still accept destroyed keys, sorted. They have not confirmed this node's
  // order, or they are live and lack a required capability.
  std::vector<std::string> Uninformed(const ClusterRows& rows) const;

 private:
  void OrderOrAsk(const std::set<LeakId>& open, const std::set<KeyId>& leaked,
                  const ClusterRows& rows, bool asks_often, int64_t lasted_ms);
  void Order(const std::set<LeakId>& open, const std::set<KeyId>& leaked, const ClusterRows& rows);
  void Inform(const ClusterRows& rows, int64_t lasted_ms);

  const Parts parts_;
  mutable Mutex mutex_;
  bool is_informing_ ABSL_GUARDED_BY(mutex_) = false;
  // The hosts that must confirm this node's order to destroy keys, even if they go down meanwhile.
  std::set<std::string> awaited_ ABSL_GUARDED_BY(mutex_);
  KeyTimer timer_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_REVOCATION_LEAK_CLEANUP_H_
