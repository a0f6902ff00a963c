// Asks the local sottod which members this host would lose contact with by switching keys.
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

// "this host cannot communicate with gw-2 and gw-3, which do not have key 41d0-77be".
std::string CutOffText(const std::vector<std::string>& names, const std::string& id);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_
