// Whom a host loses that gives up its key for another one, as far as its sottod knows.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_
#define SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_

#include <string>
#include <vector>

#include "cmd/sotto/commands/keys/store_target.h"
#include "cmd/sotto/context.h"

namespace sotto::cli {

// Living members that do not have the key with the fingerprint `id`, and keep their keys elsewhere.
// Nobody where no sottod runs on this store.
std::vector<std::string> CutOffBy(const Context& context, const StoreTarget& target,
                                  const std::string& id);

// "this host is cut off from gw-2 and gw-3, which do not have key 41d0-77be".
std::string CutOffText(const std::vector<std::string>& names, const std::string& id);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_KEYS_KEYS_CUT_OFF_H_
