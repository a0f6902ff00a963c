// What `--help` prints, generated from the command tree: usage, description, commands, arguments,
// options and examples.
#ifndef SOTTO_CMD_SOTTO_HELP_H_
#define SOTTO_CMD_SOTTO_HELP_H_

#include <string>

#include "cmd/sotto/context.h"

namespace CLI {
class Option;
}

namespace sotto::cli {

std::string HelpOf(const CLI::App& app, const Context& context);

// "sotto keys import".
std::string PathOf(const CLI::App& app);
// "sotto keys import [options]".
std::string SynopsisOf(const CLI::App& app);
// "-o, --output FORMAT".
std::string FlagText(const CLI::Option& option);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_HELP_H_
