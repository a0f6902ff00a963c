// Asks the local sottod what a key import would cost: contact with members, or an old key.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_
#define SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_

#include <string>
#include <vector>

#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/context.h"

namespace sotto::cli {

// Returns the live members that lack the key with fingerprint `id` and use another database. Empty
// if no sottod runs on this database.
std::vector<std::string> CutOffBy(const Context& context, const StoreTarget& target,
                                  const std::string& id);

// Whether a sottod runs on this database, and would start a rotation. If the table is full, that
// means that no host needs its oldest key.
bool DaemonWouldRotate(const Context& context, const StoreTarget& target);

// "this host cannot communicate with gw-2 and gw-3, which do not have key 41d0-77be".
std::string CutOffText(const std::vector<std::string>& names, const std::string& id);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_
