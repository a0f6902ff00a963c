// Which files make up a node, and where they are. Shared by backup, restore and reset.
//
// Threads: none; all calls block on the disk.
#ifndef SOTTO_CMD_SOTTO_LIFECYCLE_NODE_LAYOUT_H_
#define SOTTO_CMD_SOTTO_LIFECYCLE_NODE_LAYOUT_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/sotto/commands/setup/host_daemon.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "cmd/sotto/context.h"
#include "cmd/sotto/lifecycle/archive.h"
#include "gossip/server/config/config.h"
#include "store/files/state_directory.h"

namespace sotto::cli {

// The paths that `sotto init` would use for --dir, --config or the package. It creates nothing.
// PERMISSION_DENIED FILE_UNREADABLE: this user cannot read the configuration.
absl::StatusOr<HostPlace> DefaultPlace(const Context& context, const std::string& dir);

// `sotto reset`, with the flag that selects this node.
std::string ResetCommand(const HostPlace& place);

struct LocalNode {
  ConfigResult loaded;  // with the environment and the --set flags of the running daemon
  HostDaemon daemon;
};

// CONFIG_INVALID. STATE_OTHER_NODE: the configured state directory belongs to another node.
absl::StatusOr<LocalNode> LoadNode(const HostPlace& place);

// USAGE if only --target selects a node, and its socket is not `socket`.
absl::Status CheckTarget(const Context& context, const std::string& dir, const std::string& socket);

struct StateEntry {
  std::string name;
  StateKind kind = StateKind::kForeign;
};

// Both are sorted by name, and empty for a missing directory. FILE_UNREADABLE.
absl::StatusOr<std::vector<std::string>> ListDirectory(const std::string& path);
absl::StatusOr<std::vector<StateEntry>> ListState(const std::string& state_dir);

// The paths of the configuration files in conf.d.
std::vector<std::string> DropInsOf(const HostPlace& place);

// An error for a failed system call, from errno. It advises sudo if permission is missing.
absl::Status SystemError(std::string_view code, const std::string& action);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LIFECYCLE_NODE_LAYOUT_H_
