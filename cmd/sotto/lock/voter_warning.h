// Warns the operator when a command takes a lock voter out of service. Doing that to several hosts
// in turn loses the majority.
//
// Threads: one. Errors: none; if the voters are unknown, there is no warning.
#ifndef SOTTO_CMD_SOTTO_LOCK_VOTER_WARNING_H_
#define SOTTO_CMD_SOTTO_LOCK_VOTER_WARNING_H_

#include <string>

#include "cmd/api/client/api_client.h"
#include "cmd/sotto/context.h"

namespace sotto::cli {

// For a command that deletes the voter's state. Call it before the deletion.
void WarnIfStoredLockVoter(Context& context, const std::string& state_dir, const std::string& name);
// For a command that removes the member `name` from the cluster. Empty: the client's own node.
void WarnIfLockVoter(Context& context, ApiClient client, const std::string& name);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_LOCK_VOTER_WARNING_H_
