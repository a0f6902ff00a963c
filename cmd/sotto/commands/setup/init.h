// The part of `sotto init` that `sotto run` also uses. Threads: none; blocks on the disk.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_INIT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_INIT_H_

#include <string>

#include "absl/status/status.h"
#include "cmd/sotto/commands/setup/host_options.h"
#include "cmd/sotto/context.h"
#include "crypto/pki/authority.h"

namespace sotto::cli {

// Writes the files of a cluster's first node, except for the recovery file. `mark` goes into the
// node's certificate. An interrupted call can be repeated. HOST_SET_UP; codes of AtomicWrite.
absl::Status CreateCluster(Context& context, const HostOptions& options, const std::string& cluster,
                           const GroupMark& mark);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_INIT_H_
