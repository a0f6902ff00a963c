// Remembers when a scheduled job last began a successful run, so that a host that starts late skips
// the job. Each member keeps its own runs in its state, as UTC times.
//
// Threads: one; calls block. Errors: the API's statuses.
#ifndef SOTTO_CMD_SOTTO_LOCK_LAST_RUN_H_
#define SOTTO_CMD_SOTTO_LOCK_LAST_RUN_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/time.h"

namespace sotto::cli {

struct ScheduledRun {
  std::string lock;
  Duration period;
  int64_t began_unix_ms = 0;
};

// Whether any member, live or not, has recorded a run within half a period of this one. False if
// the records cannot be read within `timeout`.
bool HasAlreadyRun(api::ApiClient client, const ScheduledRun& run, Duration timeout);

// It waits a few seconds for a restarting sottod.
// Also deletes this member's records that are too old to matter, or too many.
absl::Status RecordRun(api::ApiClient client, const ScheduledRun& run);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_LAST_RUN_H_
