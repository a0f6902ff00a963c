// The health notes about a cluster's Systems row (decision 0057):
//   KEY_ROW_IGNORED    the cluster has its own row, so an UPDATE of the shared one rotates nothing
//   KEY_CHANGED        the shared row has changed, and no cluster has taken the new value
//   KEY_REUSED         a former cluster had the active key
//   KEY_NOT_DESTROYED  the cluster has left a leaked or exposed key in the shared row
// Threads: one at a time; it blocks on the database. After an error, the last notes stay.
#ifndef SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_ROW_WATCH_H_
#define SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_ROW_WATCH_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "gossip/agent/agent_env.h"
#include "gossip/agent/keys/key_settings.h"
#include "gossip/agent/keys/revocation/key_ledger.h"
#include "gossip/agent/keys/scheduling/key_thread_role.h"
#include "gossip/agent/keys/status_log.h"
#include "sotto/health_note.h"
#include "store/sql/database.h"
#include "store/tables/left_key.h"

namespace sotto {

class KeyRowWatch {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    Database& database;
    const LocalKeyring& keyring;
    const KeyLedger& ledger;
  };

  explicit KeyRowWatch(const Parts& parts) : parts_(parts) {}

  // On the shared row, it queries the database only once for each key.
  std::vector<HealthNote> Observe(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  // Updates KEY_NOT_DESTROYED among the notes of an earlier Observe. A command must see it as soon
  // as the key has changed. Any thread may call this.
  void Refresh(const KeyRows& rows, std::vector<HealthNote>* notes) const;

 private:
  absl::Status CheckReuse(const KeyRow& active) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);
  absl::Status CheckSharedRow(const KeyRows& rows) ABSL_EXCLUSIVE_LOCKS_REQUIRED(kKeyThread);

  const Parts parts_;
  // The key that is_reused_ describes.
  std::optional<KeyId> checked_key_ ABSL_GUARDED_BY(kKeyThread);
  bool is_reused_ ABSL_GUARDED_BY(kKeyThread) = false;
  std::optional<LeftKey> left_key_ ABSL_GUARDED_BY(kKeyThread);
  // In steady time.
  std::optional<int64_t> report_change_at_ms_ ABSL_GUARDED_BY(kKeyThread);
  int64_t next_check_ms_ ABSL_GUARDED_BY(kKeyThread) = 0;
  int64_t next_write_ms_ ABSL_GUARDED_BY(kKeyThread) = 0;
  StatusLog change_log_ ABSL_GUARDED_BY(kKeyThread);
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_KEYS_DATABASE_KEY_ROW_WATCH_H_
