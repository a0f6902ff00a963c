// The commands that save, restore and remove the files of a node.
#ifndef SOTTO_CMD_SOTTO_LIFECYCLE_COMMANDS_H_
#define SOTTO_CMD_SOTTO_LIFECYCLE_COMMANDS_H_

#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddBackup(Verb& root);
void AddReset(Verb& root);
void AddRestore(Verb& root);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LIFECYCLE_COMMANDS_H_
