#include "gossip/server/program/version.h"

// tools/package/stamp.py defines this for this file alone, so a new commit recompiles nothing else.
#ifndef SOTTO_COMMIT
#define SOTTO_COMMIT ""
#endif

namespace sotto {

std::string_view BuildCommit() { return SOTTO_COMMIT; }

std::string VersionText(std::string_view version, std::string_view commit) {
  return std::string(version) + (commit.empty() ? "" : "+") + std::string(commit);
}

std::string BuildVersion() { return VersionText(kVersion, BuildCommit()); }

}  // namespace sotto
