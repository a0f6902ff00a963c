// The output and exit code of `sotto check` when it cannot determine the state.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_CHECK_H_
#define SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_CHECK_H_

#include "cmd/sotto/context.h"

namespace sotto::cli {

// Prints "SOTTO UNKNOWN: …" to standard output and returns 3. Usage errors also use this, because a
// monitoring system would read their usual exit code 2 as CRITICAL.
int FailCheck(Context& context, const Complaint& complaint);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_CHECK_H_
