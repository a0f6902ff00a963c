// Keeps join tokens out of error messages and the process list.
#ifndef SOTTO_CMD_SOTTO_HIDE_TOKENS_H_
#define SOTTO_CMD_SOTTO_HIDE_TOKENS_H_

#include <span>
#include <string>

namespace sotto::cli {

// Replaces join tokens and the content of SOTTO_TOKEN with a shorter placeholder.
std::string WithoutTokens(std::string text);

// Overwrites the tokens in main()'s arguments, which every user can read in /proc/PID/cmdline.
// Copy the arguments first.
void HideTokensInArguments(std::span<char* const> arguments);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_HIDE_TOKENS_H_
