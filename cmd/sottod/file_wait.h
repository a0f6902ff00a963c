// Delays sottod's start while another program has not yet written the company certificate.
//
// Without the wait, sottod would exit 78, and systemd would not start it again.
// Threads: call it on the main thread, before the daemon starts. It blocks.
#ifndef SOTTO_CMD_SOTTOD_FILE_WAIT_H_
#define SOTTO_CMD_SOTTOD_FILE_WAIT_H_

#include <chrono>
#include <optional>
#include <vector>

#include "gossip/server/config/config.h"

namespace sotto {

// Half of systemd's default timeout for a start.
inline constexpr std::chrono::seconds kTlsFileWait{45};

// Returns the findings of CheckStart. With sync.tls.members, it repeats the check for up to `limit`
// if TLS files are missing, empty or mismatched. Returns nothing if a stop signal ends the wait.
std::optional<std::vector<ConfigFinding>> CheckStartAndAwaitFiles(
    const ConfigResult& loaded, std::chrono::seconds limit = kTlsFileWait);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_FILE_WAIT_H_
