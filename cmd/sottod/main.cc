// sottod: one member of a sotto cluster.
#include <malloc.h>
#include <unistd.h>

#include <chrono>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/sottod/command_line.h"
#include "cmd/sottod/daemon.h"
#include "cmd/sottod/file_wait.h"
#include "cmd/sottod/process.h"
#include "cmd/sottod/self_restart.h"
#include "cmd/sottod/startup.h"
#include "gossip/server/advice.h"
#include "gossip/server/config/check_config.h"
#include "gossip/server/config/config.h"
#include "gossip/server/config/replica_settings.h"
#include "gossip/server/log/log.h"
#include "gossip/server/log/outbox.h"
#include "gossip/server/program/journal.h"
#include "gossip/server/program/start_exit.h"
#include "gossip/server/start_checks.h"
#include "sotto/coded_error.h"
#include "cmd/sottod/node_owner.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kRetryPause{2};

// To standard error, which may be a pipe that nobody reads: no service waits for that.
void Say(std::string text, LogLevel level = LogLevel::kError,
         std::chrono::seconds patience = std::chrono::seconds(2)) {
  text = WithJournalPriority(text, level);
  Outbox out(LinesTo(STDERR_FILENO, /*owns=*/false), {.bytes_max = text.size(), .loss_text = {}});
  out.Put(std::move(text));
  out.Flush(patience);
}

// Nobody has said anything about this node.
bool IsUnconfigured(const ConfigSources& sources, const ConfigResult& loaded) {
  return !loaded.ok() && sources.path.empty() && loaded.files.empty() && sources.env.empty() &&
         sources.overrides.empty();
}

std::string UnconfiguredText() {
  return absl::StrCat(
      "error CONFIG_MISSING: there is no configuration file at ", std::string(kDefaultConfigPath),
      "\n  why     This host is not set up yet, or its configuration is in another file."
      "\n  do      Create a cluster with `sotto init NAME`, or join one with `sotto join TOKEN`."
      "\n          To use another file, run `sottod --config FILE`.");
}

int Start(const ConfigSources& sources, const DaemonFlags& flags, bool secrets_locked,
          SelfRestart* restart) {
  const ConfigResult loaded = restart->Load(sources);
  if (IsUnconfigured(sources, loaded)) {
    Say(UnconfiguredText());
    return kStartBadConfig;
  }
  // Root's check runs as the node's owner.
  const bool checks_as_owner = flags.check && geteuid() == 0;
  if (const std::string text = checks_as_owner ? "" : WrongUserText(sources.path, loaded);
      !text.empty()) {
    Say(text);
    return kStartBadConfig;
  }
  const absl::Status prepared =
      loaded.ok() && !flags.check ? PrepareIdentity(loaded.config) : absl::OkStatus();
  if (!prepared.ok()) {
    Say(AdviceText(prepared, RealValuesOf(loaded.config)));
    return ExitCodeOf(prepared);
  }
  const std::optional<std::vector<ConfigFinding>> checked =
      flags.check ? CheckStart(loaded, /*check_only=*/true) : CheckStartAndAwaitFiles(loaded);
  if (!checked) return kExitOk;
  const std::vector<ConfigFinding>& findings = *checked;
  const StartExit verdict = ExitOfFindings(findings);
  if (flags.check) {
    Say(FindingsText(findings), verdict == kStartReady ? LogLevel::kInfo : LogLevel::kError,
        std::chrono::hours(1));  // somebody pages through it
    return verdict;
  }
  if (verdict != kStartReady) {
    Say(FindingsText(findings));
    return verdict;
  }
  const auto log = OpenServerLog(loaded.config, findings, {});
  if (!log.ok()) {
    Say(AdviceText(log.status(), RealValuesOf(loaded.config)));
    return ExitCodeOf(log.status());
  }
  return RunDaemon(sources, loaded, *log, secrets_locked, flags.accept_rollback, restart);
}

// Threads start on demand and take any free arena, so each arena would slowly grow to the peak of
// every job. malloc_trim releases the top of only the main arena.
void UseOneHeapArena() {
#ifdef __GLIBC__
  if (std::getenv("MALLOC_ARENA_MAX") == nullptr) mallopt(M_ARENA_MAX, 1);
#endif
}

int Main(int argc, char** argv) {
  UseOneHeapArena();
  const bool secrets_locked = HardenProcess();
  SilenceProtobuf();
  const absl::StatusOr<DaemonFlags> parsed = ParseCommandLine(argc, argv);
  if (!parsed.ok()) {
    Say(absl::StrCat("error USAGE: ", parsed.status().message(), "\n  do      sottod --help"));
    return kExitUsage;
  }
  const DaemonFlags& flags = *parsed;
  if (flags.is_answered) return kExitOk;
  ConfigSources sources;
  sources.path = flags.config;
  sources.env = SottoEnvironment();
  if (!flags.check) sources.name_suffix = NewNameSuffix();
  for (const std::string& text : flags.set) {
    if (const absl::Status status = ParseOverride(text, &sources); !status.ok()) {
      Say(AdviceText(WithContext(status, absl::StrCat("--set ", text))));
      return kExitUsage;
    }
  }
  SelfRestart restart(argv);
  const int exit = Start(sources, flags, secrets_locked, &restart);
  // After an address change, there may be no service manager to repeat a start that failed.
  if (exit != kExitTryAgain || !(restart.is_prepared() || restart.was_restarted())) return exit;
  if (!restart.is_prepared()) std::this_thread::sleep_for(kRetryPause);
  restart.Exec();
  Say(AdviceText(CodedError(absl::StatusCode::kInternal, codes::kStartFailed,
                            "sottod cannot execute its own program to use the new address")));
  return exit;
}

}  // namespace
}  // namespace sotto

int main(int argc, char** argv) { return sotto::Main(argc, argv); }
