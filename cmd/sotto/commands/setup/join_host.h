// sotto join TOKEN: makes this host a member of the token's cluster, or rejoins it (rejoin.h).
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_JOIN_HOST_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_JOIN_HOST_H_

#include <string>

#include "cmd/sotto/commands/setup/host_options.h"
#include "cmd/sotto/context.h"
#include "gossip/agent/enroll/token.h"

namespace sotto::cli {

struct JoinHostFlags : HostOptions {
  bool new_ca = false;       // rejoin even if this host does not know the cluster's CA
  std::string cluster = {};  // if not empty, the host joins only a cluster with this name
  bool rejoin = false;       // even if the host is a working member
  bool may_stop_locks = false;
  std::string store_url = {};      // replaces the issuer's URL
  bool may_drop_password = false;  // use SQLite despite --password-file, if there is no URL
};

int RunJoinHost(Context& context, const InviteToken& token, const JoinHostFlags& flags);

// The same for a host without a configuration. It prints no result and waits for no member.
// JOIN_OTHER_CLUSTER: `cluster` is not empty, and the issuer's cluster has another name.
absl::Status JoinNewHost(Context& context, const InviteToken& token, const HostOptions& options,
                         const std::string& cluster);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_JOIN_HOST_H_
