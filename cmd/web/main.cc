// sotto-web: the page of a cluster, for browsers and programs (docs/web-ui.md).
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <csignal>
#include <iostream>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "cmd/version.h"
#include "cmd/web/web_advice.h"
#include "cmd/web/web_server.h"
#include "cmd/web/web_settings.h"

extern char** environ;

namespace sotto {
namespace {

constexpr int kExitBadConfig = 78;
// A certificate that something else renews is taken over by itself.
constexpr timespec kLookAgain{60, 0};

constexpr char kHelpFooter[] = R"(Examples:
  sotto-web                      Serve the web UI on http://127.0.0.1:7980
  sotto-web --config web.toml    Use another configuration file

sotto-web serves a read-only web UI for a sotto cluster. It gets its data from the local
sottod and has no access to the cluster key.

Signals:
  SIGHUP            Reload users, tokens and the TLS certificate
  SIGTERM, SIGINT   Stop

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

void Complain(const absl::Status& status) { std::cerr << WebErrorText(status); }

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
    return 1;
  }
  std::cerr << "sotto-web is listening on " << (*server)->address()
            << (settings->is_open() ? " without authentication (open to all local users)" : "")
            << std::endl;
  std::string last_trouble;
  while (true) {
    const int signal = sigtimedwait(&signals, nullptr, &kLookAgain);
    if (signal == SIGTERM || signal == SIGINT) return 0;
    const auto again = LoadWebSettings(path, Environment());
    const absl::Status status = again.ok() ? (*server)->Reload(*again) : again.status();
    const std::string trouble(status.message());
    if (!status.ok() && (signal == SIGHUP || trouble != last_trouble)) Complain(status);
    last_trouble = trouble;
    if (status.ok() && signal == SIGHUP)
      std::cerr << "reloaded users, tokens and the TLS certificate" << std::endl;
  }
}

}  // namespace
}  // namespace sotto

int main(int argc, char** argv) {
  CLI::App app("", "sotto-web");
  std::string config = sotto::kDefaultWebConfig;
  app.add_option("--config", config, absl::StrCat("Configuration file (default: ", config, ")"))
      ->type_name("FILE");
  app.set_version_flag("--version", absl::StrCat("sotto-web ", sotto::BuildVersion()),
                       "Print the version and exit");
  app.footer(sotto::kHelpFooter);
  CLI11_PARSE(app, argc, argv);
  return sotto::Run(config);
}
