// What a process that holds keys does to itself before anything else.
#ifndef SOTTO_CMD_SOTTOD_PROCESS_H_
#define SOTTO_CMD_SOTTOD_PROCESS_H_

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>

namespace sotto {

// umask 077, no core dumps, not traceable by other processes of the user, SIGPIPE ignored, OpenSSL
// without its global configuration file (an engine or a provider named there would see our keys),
// and a locked heap for secrets. False if memory could not be locked. Call first in main, from the
// only thread.
bool HardenProcess();

// Raises the soft limit of open files to what sottod can use, if the hard limit allows that.
// Returns the limit that is then in effect.
size_t RaiseOpenFilesLimit();

// protobuf writes to standard error for each malformed message, which would bypass the log's
// limits. Its callers log such failures.
void SilenceProtobuf();

// Reaps the orphans that PID 1 has adopted. Call it on the main thread, which starts no program.
void ReapOrphans();

// To the service manager, where one listens; nothing otherwise. Any thread; nobody waits for it.
void NotifyReady();
void NotifyReloading();
void NotifyStopping();
void NotifyStatus(const std::string& text);
void NotifyAlive();

// The service manager restarts the process if NotifyAlive is not called for this long. Nothing if
// no watchdog is set for this process.
std::optional<std::chrono::microseconds> WatchdogTimeout();

// Makes the path in SOTTOD_SOCKET_LINK a symbolic link to `socket`. The unit's ExecReload= connects
// there, because a changed or invalid configuration does not say where the running daemon listens.
// Returns why that failed; empty on success, or if the variable is not set.
std::string LinkServiceSocket(const std::string& socket);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_PROCESS_H_
