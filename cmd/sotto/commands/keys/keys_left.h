// Warnings about keys that remain in rows of Systems that sotto does not write.
//
// They never change a command's exit code, so a request that fails yields no warning.
// Threads: none; calls block.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_LEFT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_LEFT_H_

#include <string>
#include <vector>

#include "cmd/sotto/context.h"
#include "cmd/sotto/rotation/rotation.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {

// Prints the daemon's LeftKeyWarning, if it has one.
void WarnOfLeftKey(Context& context, const api::ApiClient& client);

// For a finished response to a leak or an eviction. It names each database from which `sotto store
// copy` has moved the keys since the previous response. No node reads those rows any more.
std::vector<std::string> OldDatabaseWarnings(const api::ApiClient& client,
                                             const RotationRecord& record);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_LEFT_H_
