// Removes anything that looks like a cluster secret from arbitrary text.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_REDACT_H_
#define SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_REDACT_H_

#include <cstddef>
#include <string>
#include <string_view>

namespace sotto::cli {

struct Redacted {
  std::string text;
  size_t count = 0;  // number of secrets removed
};

// Tokens (sotto1-…), private keys in PEM, Base64 of 16, 24 or 32 bytes, and passwords in URLs.
Redacted Redact(std::string_view text);

// Removes the `stderr` field from sottod's log lines, in JSON or text form. A handler that fails
// may print the event's payload there.
std::string WithoutHandlerOutput(std::string_view log);

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_REDACT_H_
