// Finds the damaged and missing files that a restored node would need.
//
// Threads: none; blocks on the disk.
#ifndef SOTTO_CMD_SOTTO_LIFECYCLE_BACKUP_DAMAGE_H_
#define SOTTO_CMD_SOTTO_LIFECYCLE_BACKUP_DAMAGE_H_

#include <string>
#include <vector>

#include "cmd/sotto/lifecycle/archive.h"
#include "gossip/server/config/config.h"

namespace sotto::cli {

// `archive` is a new backup of the node with `config`. Returns one message for each problem.
std::vector<std::string> FindBackupDamage(const Archive& archive, const Config& config);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LIFECYCLE_BACKUP_DAMAGE_H_
