// Formats findings for `sotto status` and `sotto doctor`. The caller escapes the results.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_FINDING_LINES_H_
#define SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_FINDING_LINES_H_

#include <string>

#include "cmd/api/responses.h"

namespace sotto::cli {

inline std::string FindingLine(const api::Finding& finding) {
  return finding.code + ": " + finding.text +
         (finding.cause.empty() ? "" : " (follows from " + finding.cause + ")");
}

// Empty if the finding has no remedy.
inline std::string RemedyLine(const api::Finding& finding) {
  return finding.remedy.empty() ? finding.command : finding.remedy + ": " + finding.command;
}

}  // namespace sotto::cli

#endif  // SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_FINDING_LINES_H_
