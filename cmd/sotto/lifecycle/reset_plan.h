// Decides which files `sotto reset` deletes, renames and keeps. It changes nothing.
//
// Threads: none; blocks on the disk.
#ifndef SOTTO_CMD_SOTTO_LIFECYCLE_RESET_PLAN_H_
#define SOTTO_CMD_SOTTO_LIFECYCLE_RESET_PLAN_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "gossip/server/config/config.h"

namespace sotto::cli {

struct ResetPlan {
  struct Kept {
    std::string path;
    std::string reason;
    std::string renamed_from = {};  // set if the file would block the next `init` or `join`
  };
  std::vector<std::string> deleted;  // files and directory trees, in the order of deletion
  std::vector<Kept> kept;
};

// The settings that `sotto init` would have written, for a node whose configuration is gone.
Config AssumedConfig(const HostPlace& place);

// Whether such a place holds files that sotto has certainly created.
bool HasLeftovers(const HostPlace& place);

// The files with this node's CA, in the directory to which `sotto init` writes one.
std::vector<std::string> RecoveryFilesOf(const HostPlace& place, const Config& config);

// FILE_UNREADABLE.
absl::StatusOr<ResetPlan> PlanReset(const HostPlace& place, const Config& config);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LIFECYCLE_RESET_PLAN_H_
