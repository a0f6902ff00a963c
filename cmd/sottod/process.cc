#include "cmd/sottod/process.h"

#include <google/protobuf/stubs/common.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "cmd/openssl_config.h"
#include "cmd/service_manager.h"
#include "gossip/base/subprocess.h"
#include "gossip/server/log/outbox.h"
#include "sotto/secret_bytes.h"
#include "store/files/secret_source.h"
#include "store/sql/client_variables.h"

#if GOOGLE_PROTOBUF_VERSION < 4022000
#include <google/protobuf/stubs/logging.h>
#else
#include "absl/log/globals.h"
#endif

namespace sotto {

bool HardenProcess() {
  umask(077);
  const rlimit none{0, 0};
  setrlimit(RLIMIT_CORE, &none);
#ifndef SOTTO_SANITIZER
  // A sanitizer's leak check traces its own process.
  prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
#endif
  // A reader that goes away is an error of one write, not the end of the daemon.
  std::signal(SIGPIPE, SIG_IGN);
  // If the parent ignored SIGCHLD, the exit status of every check would be lost.
  std::signal(SIGCHLD, SIG_DFL);
  IgnoreOpenSslConfig();
  ClearDatabaseVariables();
  EraseDatabasePasswordsToo();
  return InitSecureHeap();
}

size_t RaiseOpenFilesLimit() {
  constexpr size_t kWanted = 16'384;
  return RaiseOwnOpenFilesLimit(kWanted);
}

// The kernel gives orphans to the main thread. A check or handler is the child of the thread that
// awaits it, so __WNOTHREAD leaves its status alone.
void ReapOrphans() {
  while (waitpid(-1, nullptr, WNOHANG | __WNOTHREAD) > 0) {
  }
}

void SilenceProtobuf() {
#if GOOGLE_PROTOBUF_VERSION < 4022000
  google::protobuf::SetLogHandler(nullptr);
#else
  absl::SetMinLogLevel(absl::LogSeverityAtLeast::kFatal);
#endif
}

namespace {

// A manager that does not read its socket holds up nobody.
void Notify(std::string state) {
  if (std::getenv("NOTIFY_SOCKET") == nullptr) return;
  // Never destroyed: its thread may hang in the last message.
  static Outbox* const manager = new Outbox(NotifyServiceManager, Outbox::Options());
  manager->Put(std::move(state));
}

}  // namespace

void NotifyReady() { Notify("READY=1"); }

void NotifyReloading() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  const long long usec = static_cast<long long>(now.tv_sec) * 1'000'000 + now.tv_nsec / 1'000;
  Notify("RELOADING=1\nMONOTONIC_USEC=" + std::to_string(usec));
}

void NotifyStopping() { Notify("STOPPING=1"); }

void NotifyStatus(const std::string& text) { Notify("STATUS=" + text); }

void NotifyAlive() { Notify("WATCHDOG=1"); }

std::optional<std::chrono::microseconds> WatchdogTimeout() {
  const char* const timeout = std::getenv("WATCHDOG_USEC");
  int64_t microseconds = 0;
  if (timeout == nullptr || !absl::SimpleAtoi(timeout, &microseconds) || microseconds <= 0) {
    return std::nullopt;
  }
  // The variables may be inherited from a parent that the service manager watches.
  const char* const watched = std::getenv("WATCHDOG_PID");
  if (watched != nullptr && watched != std::to_string(getpid())) return std::nullopt;
  return std::chrono::microseconds(microseconds);
}

std::string LinkServiceSocket(const std::string& socket) {
  namespace fs = std::filesystem;
  const char* const link = std::getenv("SOTTOD_SOCKET_LINK");
  if (link == nullptr || *link == '\0' || socket == link) return "";
  std::error_code error;
  if (fs::is_symlink(link, error)) fs::remove(link, error);
  const fs::path target = fs::absolute(socket, error);
  if (!error) fs::create_symlink(target, link, error);
  return error ? "cannot create the link " + std::string(link) + ": " + error.message() : "";
}

}  // namespace sotto
