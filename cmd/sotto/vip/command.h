// Declares `sotto vip`.
#ifndef SOTTO_CMD_SOTTO_VIP_COMMAND_H_
#define SOTTO_CMD_SOTTO_VIP_COMMAND_H_

#include "cmd/sotto/verb.h"

namespace sotto::cli {

void AddVip(Verb& root);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_COMMAND_H_
