#include "cmd/sottod/file_wait.h"

#include <algorithm>
#include <csignal>
#include <ctime>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "cmd/sottod/process.h"
#include "gossip/server/program/start_exit.h"
#include "gossip/server/start_checks.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

// The TLS file that the finding is about, or null.
const std::string* TlsFileOf(const ConfigResult& loaded, const ConfigFinding& finding) {
  const Config& config = loaded.config;
  for (const auto& [key, path] :
       {std::pair{"sync.tls.ca", &config.tls.ca}, std::pair{"sync.tls.cert", &config.tls.cert},
        std::pair{"sync.tls.key", &config.tls.key}, std::pair{"sync.tls.crl", &config.tls.crl},
        std::pair{"http.tls.cert", &config.http.tls_cert},
        std::pair{"http.tls.key", &config.http.tls_key}}) {
    if (!path->empty() && finding.where == loaded.OriginOf(key)) return path;
  }
  return nullptr;
}

// The errors of the TLS files. Empty if another error would make sottod exit 78 anyway.
std::vector<ConfigFinding> TlsFileErrors(const ConfigResult& loaded,
                                         const std::vector<ConfigFinding>& findings) {
  std::vector<ConfigFinding> of_files, others;
  for (const ConfigFinding& finding : findings) {
    if (finding.level != FindingLevel::kError) continue;
    (TlsFileOf(loaded, finding) != nullptr ? of_files : others).push_back(finding);
  }
  if (ExitOfFindings(others) == kStartBadConfig) return {};
  return of_files;
}

bool IsNotWrittenYet(const ConfigResult& loaded, const ConfigFinding& error) {
  std::error_code ignored;
  return error.code == codes::kFileMissing || error.code == codes::kCertKeyMismatch ||
         std::filesystem::file_size(*TlsFileOf(loaded, error), ignored) == 0;
}

void ReportFileWait(const Config& config, const ConfigFinding& error, std::chrono::seconds limit) {
  const std::string hint =
      absl::StrCat("sottod waits up to ", limit.count(), " s for its TLS files, and then exits.");
  NotifyStatus(hint);
  const auto log = OpenServerLog(config, {}, {});
  if (!log.ok()) return;  // the start reports that
  (*log)->Write({LogLevel::kWarn,
                 "tls_files_awaited",
                 {{"code", error.code}, {"message", error.message}, {"hint", hint}}});
  (*log)->Finish();
}

}  // namespace

std::optional<std::vector<ConfigFinding>> CheckStartAndAwaitFiles(const ConfigResult& loaded,
                                                                  std::chrono::seconds limit) {
  std::vector<ConfigFinding> findings = CheckStart(loaded, /*check_only=*/false);
  if (!loaded.ok() || loaded.config.tls.members.empty()) return findings;
  const std::vector<ConfigFinding> errors = TlsFileErrors(loaded, findings);
  const auto awaited = std::ranges::find_if(
      errors, [&loaded](const ConfigFinding& error) { return IsNotWrittenYet(loaded, error); });
  if (awaited == errors.end()) return findings;

  // The first process of a container gets no signal that has its default action.
  sigset_t signals, previous;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, SIGUSR1, SIGHUP}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, &previous);
  const absl::Cleanup unblock = [&previous] { pthread_sigmask(SIG_SETMASK, &previous, nullptr); };

  ReportFileWait(loaded.config, *awaited, limit);
  const auto deadline = std::chrono::steady_clock::now() + limit;
  // Any defect continues the wait, because a file may be incomplete or still have the wrong mode.
  do {
    constexpr timespec kPause{0, 500'000'000};
    const int signal = sigtimedwait(&signals, nullptr, &kPause);
    if (signal > 0 && signal != SIGHUP) return std::nullopt;
    if (WatchdogTimeout()) NotifyAlive();  // the watchdog keeps running during a self-restart
    findings = CheckStart(loaded, /*check_only=*/false);
  } while (!TlsFileErrors(loaded, findings).empty() && std::chrono::steady_clock::now() < deadline);
  return findings;
}

}  // namespace sotto
