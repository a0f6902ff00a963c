// Adapts advice to a node that runs in another program, where sottod's commands do not apply.
//
// Threads: none; calls read the configuration. Errors: none. A node counts as sottod's if this user
// cannot read its configuration or its state directory.
#ifndef SOTTO_CMD_SOTTO_EMBEDDED_ADVICE_H_
#define SOTTO_CMD_SOTTO_EMBEDDED_ADVICE_H_

#include <optional>
#include <string>

#include "cmd/sotto/context.h"

namespace sotto::cli {

// The configuration file of the node that the command addresses, if that node is embedded.
// The path is empty for a replica without a file.
std::optional<std::string> EmbeddedConfigPath(const Context& context);

// Replaces the advice for a daemon that does not answer, if the addressed node is embedded.
Complaint WithEmbeddedAdvice(const Context& context, Complaint complaint);

// Rewords a finding or its remedy for display. Findings are the same for all kinds of members, and
// name sottod.
std::string RewordForEmbedded(const std::string& text);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_EMBEDDED_ADVICE_H_
