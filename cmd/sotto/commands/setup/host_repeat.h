// Recognizes an `init` or `join` that has already run on this host, so that it can be repeated.
//
// The state file `setup` holds hashes of the request and of its options. It holds no secret.
// Threads: none; calls block.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_REPEAT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_REPEAT_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/commands/setup/host_daemon.h"
#include "cmd/sotto/commands/setup/host_options.h"
#include "cmd/sotto/commands/setup/host_setup.h"
#include "gossip/server/config/config.h"

namespace sotto::cli {

struct ConfiguredHost {
  Config config;
  HostDaemon daemon;
  HostPlace place;
};
// CONFIG_INVALID.
absl::StatusOr<ConfiguredHost> FindConfiguredHost(const std::string& config_path);

struct SetupRequest {
  std::string what;  // the join token, or "init"
  const HostOptions& options;
  std::string store_url = {}, profile = {};  // empty: not given
};

// Codes of AtomicWrite.
absl::Status RecordSetup(const Config& config, const SetupRequest& request);
// Whether a request with the same `what` has set this host up.
bool WasSetUpBy(const Config& config, const SetupRequest& request);

// One sentence for each given option that the configuration contradicts. There is none if the host
// was set up with exactly these options, because the operator may have edited the file since.
std::vector<std::string> Differences(const ConfiguredHost& host, const SetupRequest& request);

// ALREADY_EXISTS HOST_SET_UP with the differences and `sotto reset`.
absl::Status SetUpDifferently(const ConfiguredHost& host,
                              const std::vector<std::string>& differences);

// Starts sottod unless it runs, the node is embedded or --no-start is given.
// Returns whether it did. Codes of StartHost.
absl::StatusOr<bool> Resume(Context& context, const ConfiguredHost& host,
                            const HostOptions& options);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_HOST_REPEAT_H_
