// Finds a join token in text that a user pasted or saved.
//
// No error quotes the input. Threads: a pure function.
#ifndef SOTTO_CMD_AGENT_ENROLL_TOKEN_SEARCH_H_
#define SOTTO_CMD_AGENT_ENROLL_TOKEN_SEARCH_H_

#include <string_view>

#include "absl/status/statusor.h"
#include "cmd/agent/enroll/token.h"

namespace sotto {

// The base32 alphabet of a token after its prefix.
inline constexpr std::string_view kTokenLetters = "abcdefghijklmnopqrstuvwxyz234567";

// The text may be UTF-16, and may wrap, quote or surround the token. The token's checksum shows
// where it ends. TOKEN_INVALID: no token, or several different ones. TOKEN_INCOMPLETE.
absl::StatusOr<InviteToken> FindToken(std::string_view text);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_ENROLL_TOKEN_SEARCH_H_
