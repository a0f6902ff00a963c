// Helps a user who guesses a command, or types one of serf, Consul or Tailscale.
//
// Threads: one. Ownership: nothing is kept. Errors: none.
#ifndef SOTTO_CMD_SOTTO_GUESSES_H_
#define SOTTO_CMD_SOTTO_GUESSES_H_

#include <string>

#include "cmd/sotto/context.h"

namespace sotto::cli {

// One replacement for `word`, which is no command of `verb`. Empty if none fits.
// `next` is the argument after it, if there is one.
std::string SuggestCommand(const CLI::App& verb, const std::string& word, const std::string& next);

// `word` is the first argument of `verb`. If it looks like a subcommand, as in `sotto invite ls`,
// this warns, and asks on a terminal. Returns false if the user declines.
bool ConfirmGuess(Context& context, const CLI::App& verb, const std::string& word);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_GUESSES_H_
