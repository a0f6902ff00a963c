// sotto-web: serves the cluster's web UI to browsers and programs (docs/web-ui.md).
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <csignal>
#include <iostream>
#include <limits>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/openssl_config.h"
#include "cmd/service_manager.h"
#include "cmd/web/reload_signal.h"
#include "cmd/web/web_advice.h"
#include "cmd/web/web_server.h"
#include "cmd/web/web_settings.h"
#include "gossip/base/retry.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/program/journal.h"
#include "gossip/server/program/start_exit.h"
#include "gossip/server/program/version.h"
#include "sotto/coded_error.h"
#include "store/files/typed_path.h"

extern char** environ;

namespace sotto {
namespace {

constexpr int kExitBadConfig = 78;
// The reload interval, so that an externally renewed certificate is picked up automatically.
constexpr timespec kLookAgain{60, 0};

constexpr char kHelpFooter[] = R"(Examples:
  sotto-web                      Serve the web UI on http://127.0.0.1:7980
  sotto-web --config web.toml    Use another configuration file

sotto-web serves a read-only web UI for a sotto cluster. It gets its data from the local
sottod and has no access to the cluster key. Without users or tokens, it serves only the
local users who may read the node's socket: root and the group sotto-view.

Signals:
  SIGHUP            Reload the configuration, except bind and nodes
  SIGTERM, SIGINT   Stop

Exit status:
  0    Stopped by a signal
  1    Could not start; another attempt may succeed
  78   The configuration, or a file that it names, must be corrected

Sample configuration: /usr/share/doc/sotto-web/examples/web.toml
Documentation: /usr/share/doc/sotto/docs/web-ui.md)";

std::map<std::string, std::string> Environment() {
  std::map<std::string, std::string> out;
  for (char** one = environ; *one != nullptr; ++one) {
    const std::string text = *one;
    const size_t equals = text.find('=');
    if (equals != std::string::npos) out[text.substr(0, equals)] = text.substr(equals + 1);
  }
  return out;
}

std::string ErrorLines(const absl::Status& status) {
  return WithJournalPriority(WebErrorText(status), LogLevel::kError);
}

void Complain(const absl::Status& status) { std::cerr << ErrorLines(status); }

const char* Audience(const WebSettings& settings) {
  if (settings.has_accounts()) return "";
  return settings.open ? " without authentication (open to all local users)"
                       : " for the local users who may read the node's socket";
}

// Reloads the configuration. A reload without a signal logs only what is new.
class Reloader {
 public:
  Reloader(std::string path, WebServer* server) : path_(std::move(path)), server_(server) {
    last_ = Reloaded();
  }

  // Returns whether the configuration was applied.
  bool Reload(bool is_requested) {
    const absl::StatusOr<std::string> applied = Apply();
    const std::string text = applied.ok() ? *applied : ErrorLines(applied.status());
    if (is_requested || text != last_) std::cerr << text;
    last_ = text;
    return applied.ok();
  }

 private:
  std::string Reloaded() const {
    return WithJournalPriority(
        "reloaded the configuration; listening on " + server_->address() + "\n", LogLevel::kInfo);
  }

  absl::StatusOr<std::string> Apply() {
    SOTTO_ASSIGN_OR_RETURN(const WebSettings settings, LoadWebSettings(path_, Environment()));
    SOTTO_ASSIGN_OR_RETURN(const auto needs_restart, server_->Reload(settings));
    if (needs_restart.empty()) return Reloaded();
    return absl::StrCat(Reloaded(), "warning: restart sotto-web to apply the change to ",
                        absl::StrJoin(needs_restart, " and "), "\n");
  }

  const std::string path_;
  WebServer* const server_;
  std::string last_;
};

// systemd restarts the service after exit code 1, but not after 78.
int ExitCodeOf(const absl::Status& status) {
  const bool may_pass = IsRetryable(status, RetryWithin::kService) || absl::IsInternal(status);
  return may_pass ? 1 : kExitBadConfig;
}

int Run(const std::string& path) {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, SIGHUP}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
  umask(077);

  const auto settings = LoadWebSettings(path, Environment());
  if (!settings.ok()) {
    Complain(settings.status());
    return kExitBadConfig;
  }
  const auto server = WebServer::Start(*settings);
  if (!server.ok()) {
    Complain(server.status());
    return ExitCodeOf(server.status());
  }
  std::cerr << WithJournalPriority(
      absl::StrCat("sotto-web is listening on ", (*server)->address(), Audience(*settings), "\n"),
      LogLevel::kInfo);
  NotifyServiceManager("READY=1");
  Reloader reloader(path, server->get());
  while (true) {
    siginfo_t request{};
    const int signal = sigtimedwait(&signals, &request, &kLookAgain);
    if (signal == SIGTERM || signal == SIGINT) return 0;
    const bool is_applied = reloader.Reload(signal == SIGHUP);
    if (signal == SIGHUP) ReplyToReload(request, is_applied);
  }
}

int RunReload(pid_t server) {
  const absl::StatusOr<bool> is_applied = RequestReload(server);
  if (is_applied.value_or(false)) return 0;
  const std::string reason = is_applied.ok()
                                 ? "sotto-web refused the configuration and keeps the previous one"
                                 : std::string(is_applied.status().message());
  std::cerr << WithJournalPriority(
      "error: the reload failed: " + reason + ". See `journalctl -u sotto-web`.\n",
      LogLevel::kError);
  return is_applied.ok() ? kExitBadConfig : 1;
}

}  // namespace
}  // namespace sotto

int main(int argc, char** argv) {
  sotto::IgnoreOpenSslConfig();
  CLI::App app("", "sotto-web");
  std::string config = sotto::kDefaultWebConfig;
  app.add_option("--config", config, absl::StrCat("Configuration file (default: ", config, ")"))
      ->type_name("FILE");
  pid_t server = 0;
  app.add_option("--reload", server, "Make a running sotto-web reload, and wait for the result")
      ->type_name("PID")
      ->check(CLI::Range(1, std::numeric_limits<pid_t>::max()).description(""));
  app.set_version_flag("--version", absl::StrCat("sotto-web ", sotto::BuildVersion()),
                       "Print the version and exit");
  app.footer(sotto::kHelpFooter);
  app.failure_message([=](const CLI::App* parser, const CLI::Error& error) {
    const std::string text = CLI::FailureMessage::simple(parser, error);
    const std::string shown = sotto::UsageWithoutSecrets(text, {argv, argv + argc});
    return shown == text ? text : shown + "\n";
  });
  CLI11_PARSE(app, argc, argv);
  return server != 0 ? sotto::RunReload(server) : sotto::Run(config);
}
