// Formats findings for people. The caller escapes the results.
//
// Threads: pure functions. They cannot fail.
#ifndef SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_FINDING_LINES_H_
#define SOTTO_CMD_SOTTO_COMMANDS_DIAGNOSE_FINDING_LINES_H_

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "gossip/server/api/responses.h"

namespace sotto::cli {

// A level of the API, in the words of the node's health.
inline std::string LevelName(const std::string& level) {
  return level == "yellow" ? "warning" : level == "red" ? "critical" : level;
}

// Only the node's own findings get a level, because they decide its health.
inline std::string FindingLabel(const api::Finding& finding) {
  return finding.local ? LevelName(finding.level) : "cluster";
}

// Moves the causes of this node's bad health, and their consequences, before all other findings.
inline std::vector<api::Finding> OwnProblemsFirst(std::vector<api::Finding> findings) {
  const auto root_of = [](const api::Finding& one) {
    return one.cause.empty() ? one.code : one.cause;
  };
  std::set<std::string> roots;
  for (const api::Finding& one : findings) {
    if (one.local && one.level != "note") roots.insert(root_of(one));
  }
  std::stable_partition(findings.begin(), findings.end(),
                        [&](const api::Finding& one) { return roots.contains(root_of(one)); });
  return findings;
}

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
