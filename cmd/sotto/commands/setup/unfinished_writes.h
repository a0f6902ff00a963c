// Finds the temporary files that a killed AtomicWrite or AtomicCreate leaves. They may hold keys.
//
// Hold the AuthorityLock of the node's directory, so that no running command owns such a file.
// Threads: none; calls block on the disk.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_UNFINISHED_WRITES_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_UNFINISHED_WRITES_H_

#include <string>
#include <vector>

#include "cmd/sotto/commands/setup/host_setup.h"

namespace sotto::cli {

// The paths of the temporary files for `path`.
std::vector<std::string> UnfinishedWritesOf(const std::string& path);

// The same for the files that `init`, `join` and `restore` write outside the state directory.
std::vector<std::string> UnfinishedSetupWrites(const HostPlace& place);

// The default directory of the recovery file.
std::string RecoveryDirectory(const HostPlace& place);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_UNFINISHED_WRITES_H_
