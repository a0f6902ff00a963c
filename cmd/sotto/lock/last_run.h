// Remembers when a scheduled job last began a successful run, so that a host that starts late skips
// the job. Each member keeps its own runs in its state (gossip/state/last_run_key.h).
//
// Threads: one; calls block. Errors: the API's statuses.
#ifndef SOTTO_CMD_SOTTO_LOCK_LAST_RUN_H_
#define SOTTO_CMD_SOTTO_LOCK_LAST_RUN_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/time.h"

namespace sotto::cli {

// Two runs belong to one job if they have the same lock, period and program. The program is the
// base name of the command's first word. Arguments do not count, because they can name the host.
struct ScheduledRun {
  std::string lock;
  Duration period;
  std::vector<std::string> command;  // not empty
  int64_t began_unix_ms = 0;
};

struct RecordedRun {
  std::string member;
  int64_t began_unix_ms = 0;
  bool has_other_arguments = false;
};

// A run of the same job within half a period of this one, by any member, live or not. It prefers
// one with the same arguments. It finds none if the records cannot be read within `timeout`.
std::optional<RecordedRun> FindRecordedRun(api::ApiClient client, const ScheduledRun& run,
                                           Duration timeout);

// It waits a few seconds for a restarting sottod.
// Also deletes this member's records that are too old to matter, or too many.
absl::Status RecordRun(api::ApiClient client, const ScheduledRun& run);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_LAST_RUN_H_
