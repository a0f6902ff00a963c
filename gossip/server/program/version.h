// The release that `sottod --version`, `sotto version` and the API tell.
#ifndef SOTTO_GOSSIP_SERVER_PROGRAM_VERSION_H_
#define SOTTO_GOSSIP_SERVER_PROGRAM_VERSION_H_

#include <string>
#include <string_view>

#include "sotto/version.h"

namespace sotto {

inline constexpr std::string_view kVersion = SOTTO_VERSION;

// The git commit of this build, such as "1f0c5a2". Empty after a plain `bazel build`.
std::string_view BuildCommit();
// "0.3.0+1f0c5a2", or "0.3.0" without a commit.
std::string VersionText(std::string_view version, std::string_view commit);
// The VersionText of this build.
std::string BuildVersion();

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_PROGRAM_VERSION_H_
