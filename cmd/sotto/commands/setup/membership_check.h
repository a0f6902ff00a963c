// Checks whether a host whose rejoin failed still works with its present certificate and keys.
//
// Threads: none; blocks.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_MEMBERSHIP_CHECK_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_MEMBERSHIP_CHECK_H_

#include <chrono>

#include "cmd/config/config.h"

namespace sotto::cli {

// Whether the running sottod is an issuer, or reaches one over TLS.
bool ReachesIssuer(const Config& config);

// Waits until the running sottod reaches a member over TLS. Hosts that are locked out together
// reach each other, so only an issuer counts while a peer has another CA or cluster key.
// Returns false after `within`, or if the node was evicted.
bool AwaitMembership(const Config& config, std::chrono::seconds within);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_MEMBERSHIP_CHECK_H_
