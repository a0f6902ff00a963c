// Finds out how the addressed node is set up, for errors that do not come from that node.
//
// Threads: none; calls read the configuration. Errors: none. A node counts as sottod's if this user
// cannot read its configuration or its state directory.
#ifndef SOTTO_CMD_SOTTO_LOCAL_SETUP_H_
#define SOTTO_CMD_SOTTO_LOCAL_SETUP_H_

#include <optional>
#include <string>

#include "cmd/sotto/context.h"

namespace sotto::cli {

// The configuration file of the node that the command addresses, if that node is embedded.
// The path is empty for a replica without a file.
std::optional<std::string> EmbeddedConfigPath(const Context& context);

// Replaces the general advice, if the setup has its own (gossip/agent/findings/setup_advice.h).
Complaint WithSetupAdvice(const Context& context, Complaint complaint);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCAL_SETUP_H_
