// `sotto render`: keeps a file equal to a template filled with the served service instances.
//
// Threads: the main thread. Errors: printed through Context.
#ifndef SOTTO_CMD_SOTTO_RENDER_COMMAND_H_
#define SOTTO_CMD_SOTTO_RENDER_COMMAND_H_

#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddRender(Verb& root);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_RENDER_COMMAND_H_
