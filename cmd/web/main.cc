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
#include "cmd/codes/codes.h"
#include "cmd/web/web_server.h"
#include "cmd/web/web_settings.h"
#include "gossip/base/coded_error.h"

extern char** environ;

namespace sotto {
namespace {

constexpr int kExitBadConfig = 78;
// A certificate that something else renews is taken over by itself.
constexpr timespec kLookAgain{60, 0};

std::map<std::string, std::string> Environment() {
  std::map<std::string, std::string> out;
  for (char** one = environ; *one != nullptr; ++one) {
    const std::string text = *one;
    const size_t equals = text.find('=');
    if (equals != std::string::npos) out[text.substr(0, equals)] = text.substr(equals + 1);
  }
  return out;
}

void Complain(const absl::Status& status) {
  const std::string code = ErrorCode(status);
  std::cerr << "error " << code << ": " << status.message() << "\n";
  if (const CodeInfo* info = FindCode(code); info != nullptr) {
    std::cerr << "  why     " << info->why << "\n  do      " << info->fix << "\n";
  }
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
    return 1;
  }
  std::cerr << "sotto-web shows the cluster on " << (*server)->address()
            << (settings->is_open() ? ", to everybody on this machine" : "") << std::endl;
  std::string last_trouble;
  while (true) {
    const int signal = sigtimedwait(&signals, nullptr, &kLookAgain);
    if (signal == SIGTERM || signal == SIGINT) return 0;
    const auto again = LoadWebSettings(path, Environment());
    const absl::Status status = again.ok() ? (*server)->Reload(*again) : again.status();
    const std::string trouble(status.message());
    if (!status.ok() && (signal == SIGHUP || trouble != last_trouble)) Complain(status);
    last_trouble = trouble;
    if (status.ok() && signal == SIGHUP) std::cerr << "reloaded" << std::endl;
  }
}

}  // namespace
}  // namespace sotto

int main(int argc, char** argv) {
  CLI::App app("sotto-web: a cluster's page for browsers. It only shows, and holds no key of it.");
  std::string config = sotto::kDefaultWebConfig;
  app.add_option("--config", config, "its settings")->capture_default_str();
  app.footer("SIGHUP takes over users, tokens and the certificate.\nManual: docs/web-ui.md");
  CLI11_PARSE(app, argc, argv);
  return sotto::Run(config);
}
