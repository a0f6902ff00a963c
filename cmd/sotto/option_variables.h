// Decides which options an environment variable can set, such as SOTTO_TTL for --ttl.
//
// Threads: any. Errors: none.
#ifndef SOTTO_CMD_SOTTO_OPTION_VARIABLES_H_
#define SOTTO_CMD_SOTTO_OPTION_VARIABLES_H_

#include <string>

namespace sotto::cli {

// For example ("sotto lock", "ttl"). `option` is the first long name.
bool OptionHasVariable(const std::string& command, const std::string& option);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_OPTION_VARIABLES_H_
