// The readiness protocol of systemd, as sd_notify(3) describes it.
// Holds no state and is thread-safe. A failure is reported by the return value.
#ifndef SOTTO_CMD_SERVICE_MANAGER_H_
#define SOTTO_CMD_SERVICE_MANAGER_H_

#include <string_view>

namespace sotto {

// Sends `state`, such as "READY=1", to the socket that NOTIFY_SOCKET names. Blocks while that
// socket's queue is full. Returns false if the variable is unset or the message was not sent.
bool NotifyServiceManager(std::string_view state);

}  // namespace sotto

#endif  // SOTTO_CMD_SERVICE_MANAGER_H_
