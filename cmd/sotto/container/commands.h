// The commands for containers: `sotto run` and `sotto bootstrap` (docs/containers.md).
#ifndef SOTTO_CMD_SOTTO_CONTAINER_COMMANDS_H_
#define SOTTO_CMD_SOTTO_CONTAINER_COMMANDS_H_

#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddRun(Verb& root);
void AddBootstrap(Verb& root);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_CONTAINER_COMMANDS_H_
