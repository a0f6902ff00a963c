// Finds and stops the sottod of a configuration, so that `sotto join` can replace its files.
//
// Threads: none; calls block.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_DAEMON_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_DAEMON_H_

#include <sys/types.h>

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "gossip/server/config/config.h"

namespace sotto::cli {

struct HostDaemon {
  pid_t pid = 0;                  // 0: it does not run, or this process cannot see it
  std::string unit;               // the systemd service that runs it; empty: none
  std::vector<std::string> sets;  // the values of its --set flags
  bool has_peers = false;         // it sees another live member
  bool is_embedded = false;       // the node belongs to another program, which may be stopped
};

HostDaemon FindDaemon(const Config& config);

// STATE_IN_USE if another program runs the node. Only the operator may stop that program.
absl::Status CheckNoEmbedderRuns(const std::string& state_dir, const HostDaemon& daemon = {});

// Lets the daemon leave gracefully and waits until the state directory is free. OK if none runs.
// STATE_IN_USE: the daemon could not be found or stopped, or it is embedded.
absl::Status StopDaemon(const Config& config, const HostDaemon& daemon);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_DAEMON_H_
