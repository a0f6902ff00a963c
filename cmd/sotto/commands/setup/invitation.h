// The command that `sotto init` and `sotto invite` print for a new host.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_INVITATION_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_INVITATION_H_

#include <string>

namespace sotto::cli {

inline std::string JoinLine(const std::string& token) { return "sotto join " + token; }

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_INVITATION_H_
