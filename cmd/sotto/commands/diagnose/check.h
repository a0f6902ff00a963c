// What `sotto check` says and ends with where nothing can be judged.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_CHECK_H_
#define SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_CHECK_H_

#include "cmd/sotto/context.h"

namespace sotto::cli {

// "SOTTO UNKNOWN: …" on standard output, and 3: also for a command line without a meaning, whose
// usual 2 would be CRITICAL to a monitoring system.
int FailCheck(Context& context, const Complaint& complaint);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_CHECK_H_
