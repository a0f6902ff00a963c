// The health notes about a cluster's Systems row (decision 0057):
//   KEY_ROW_IGNORED  the cluster has its own row, so an UPDATE of the shared one rotates nothing
//   KEY_CHANGED      the shared row has changed, and no cluster has taken the new value
//   KEY_REUSED       a former cluster had the active key
// Threads: one at a time; it blocks on the database. After an error, the last notes stay.
#ifndef SOTTO_CMD_AGENT_KEYS_DATABASE_KEY_ROW_WATCH_H_
#define SOTTO_CMD_AGENT_KEYS_DATABASE_KEY_ROW_WATCH_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "cmd/agent/agent_env.h"
#include "cmd/agent/health_note.h"
#include "cmd/agent/keys/key_settings.h"
#include "cmd/agent/keys/status_log.h"
#include "store/sql/database.h"

namespace sotto {

class KeyRowWatch {
 public:
  struct Parts {
    const KeySettings& settings;
    AgentEnv& env;
    Database& database;
  };

  explicit KeyRowWatch(const Parts& parts) : parts_(parts) {}

  // On the shared row, it queries the database only once for each key.
  std::vector<HealthNote> Observe(const KeyRows& rows);

 private:
  absl::Status CheckReuse(const KeyRow& active);
  absl::Status CheckSharedRow(KeyId active);

  const Parts parts_;
  std::optional<KeyId> checked_key_;  // the key that is_reused_ describes
  bool is_reused_ = false;
  // In steady time.
  std::optional<int64_t> report_change_at_ms_;
  int64_t next_check_ms_ = 0, next_write_ms_ = 0;
  StatusLog change_log_;
};

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_KEYS_DATABASE_KEY_ROW_WATCH_H_
