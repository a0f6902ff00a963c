// sottod from a checked configuration to its exit code: a Server, and all that owns the process.
//
// SIGTERM and SIGINT leave the cluster (5 s) and end it with 0; a second one ends it at once with
// 1. SIGUSR1 ends it in order without a goodbye, for a restart. SIGHUP reloads. During the start,
// when nobody knows the node yet, the first three end it within a second with 0.
// Threads: Run blocks the calling thread, which must be the process's main one.
#ifndef SOTTO_CMD_SOTTOD_DAEMON_H_
#define SOTTO_CMD_SOTTOD_DAEMON_H_

#include <memory>

#include "cmd/sottod/self_restart.h"
#include "cmd/sottod/startup.h"
#include "gossip/server/config/config.h"
#include "gossip/server/log/log.h"

namespace sotto {

// `loaded` is OK and checked. `secrets_locked`: what HardenProcess said. If `restart` is prepared
// on return, the node has stopped for an address change, and the caller must execute it.
DaemonExit RunDaemon(const ConfigSources& sources, const ConfigResult& loaded,
                     const std::shared_ptr<DaemonLog>& log, bool secrets_locked,
                     bool accept_rollback, SelfRestart* restart);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_DAEMON_H_
