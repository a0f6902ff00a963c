// Declares `sotto lock` and the commands below it.
#ifndef SOTTO_CMD_SOTTO_LOCK_COMMAND_H_
#define SOTTO_CMD_SOTTO_LOCK_COMMAND_H_

#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddLock(Verb& root);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_COMMAND_H_
