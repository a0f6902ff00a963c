// Finds the join token in the arguments of `sotto join`, a file, standard input or SOTTO_TOKEN.
//
// No error quotes the input. Threads: none; reading blocks.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_SETUP_TOKEN_TEXT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_SETUP_TOKEN_TEXT_H_

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/sotto/context.h"
#include "gossip/agent/enroll/token.h"

namespace sotto::cli {

// Nothing if the words are addresses. It removes SOTTO_TOKEN from the environment, which sottod and
// its handlers would inherit. Codes of FindToken and ReadInputFile; USAGE if there is no input.
absl::StatusOr<std::optional<InviteToken>> ReadToken(Context& context,
                                                     const std::vector<std::string>& words,
                                                     const std::string& token_file);

// Whether the words have a token that is complete without the first word, or without the last.
bool HasWordBesideToken(const std::vector<std::string>& words);

// Reads a small file or a pipe that the user named. The caller wipes the result.
// FILE_MISSING, FILE_UNREADABLE, FILE_TOO_LONG.
absl::StatusOr<std::string> ReadInputFile(const std::string& path);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_SETUP_TOKEN_TEXT_H_
