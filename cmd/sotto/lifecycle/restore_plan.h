// Validates a backup and works out the files that restore it. The target is not changed.
//
// Threads: none; blocks on a temporary directory, which holds no secrets.
#ifndef SOTTO_CMD_SOTTO_LIFECYCLE_RESTORE_PLAN_H_
#define SOTTO_CMD_SOTTO_LIFECYCLE_RESTORE_PLAN_H_

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/lifecycle/archive.h"
#include "gossip/server/config/config.h"

namespace sotto::cli {

struct RestorePlan {
  Config config;  // as restored; its relative paths are not resolved for the target
  // Path and content. Every path is below place.folder or place.state_dir, whatever paths the
  // saved configuration names. The configuration file is last, because it marks the host as set up.
  std::vector<std::pair<std::string, std::string>> files;
  std::vector<std::string> notes;  // what differs from the backup, and the tokens that stay valid
  std::vector<std::string> revoked_tokens, valid_group_tokens;  // their ids
};

// Checks the certificates, the node's key and the database, and that `state_dir` belongs to the
// same node. BACKUP_INVALID.
absl::Status CheckContent(const Archive& archive, const Config& config,
                          const std::string& state_dir);

// BACKUP_INVALID.
absl::StatusOr<RestorePlan> PlanRestore(const Archive& archive, const HostPlace& place);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LIFECYCLE_RESTORE_PLAN_H_
