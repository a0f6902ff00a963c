// Warns if draining or removing a service has left a virtual IP address without a host.
//
// Threads: one. Errors: none; without an answer from sottod, it prints nothing.
#ifndef SOTTO_CMD_SOTTO_VIP_DRAIN_WARNING_H_
#define SOTTO_CMD_SOTTO_VIP_DRAIN_WARNING_H_

#include <string>

#include "cmd/sotto/context.h"

namespace sotto::cli {

void WarnIfVipHasNoSuccessor(Context& context, const std::string& service);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_VIP_DRAIN_WARNING_H_
