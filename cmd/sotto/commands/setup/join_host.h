// sotto join TOKEN: makes this host a member of the token's cluster, or rejoins it (rejoin.h).
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_JOIN_HOST_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_JOIN_HOST_H_

#include "cmd/sotto/commands/setup/host_options.h"
#include "cmd/sotto/context.h"
#include "store/enroll/token.h"

namespace sotto::cli {

struct JoinHostFlags : HostOptions {
  bool new_ca = false;  // rejoin even if this host does not know the cluster's CA
};

int RunJoinHost(Context& context, const InviteToken& token, const JoinHostFlags& flags);

// The same for a host without a configuration. It prints no result and waits for no member.
absl::Status JoinNewHost(Context& context, const InviteToken& token, const HostOptions& options);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_JOIN_HOST_H_
