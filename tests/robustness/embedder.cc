// A program around sotto::Server that takes the place of sottod in run.py. It has the signals and
// exit codes that the test relies on, and none of sottod's process setup.
//   embedder --config FILE [--accept-rollback]
#include <sotto/server.h>
#include <sysexits.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <iostream>
#include <string>
#include <string_view>

#include "gossip/base/retry.h"
#include "sotto/coded_error.h"

namespace {

int ReportFailedStart(const absl::Status& status) {
  std::cerr << sotto::Describe(status) << '\n';
  const std::string code = sotto::ErrorCode(status);
  const bool is_temporary = sotto::IsRetryable(status, sotto::RetryWithin::kService) ||
                            code == sotto::codes::kDbAuthFailed ||
                            code == sotto::codes::kDbPermission;
  return is_temporary ? EX_TEMPFAIL : EX_CONFIG;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 3) return EX_USAGE;
  sigset_t stops;
  sigemptyset(&stops);
  for (const int number : {SIGTERM, SIGUSR1, SIGUSR2}) sigaddset(&stops, number);
  pthread_sigmask(SIG_BLOCK, &stops, nullptr);
  const auto server = sotto::Server::Start({
      .config_file = argv[2],
      .accept_rollback = std::string_view(argv[argc - 1]) == "--accept-rollback",
      .on_left = [] { kill(getpid(), SIGUSR2); },
      .log = [](const sotto::LogRecord& record) { std::cerr << FormatRecord(record) + "\n"; },
  });
  if (!server.ok()) return ReportFailedStart(server.status());
  int number = 0;
  sigwait(&stops, &number);
  if (number == SIGUSR2) return 0;
  constexpr std::chrono::seconds kTimeout(5);
  return (number == SIGTERM ? (*server)->Leave(kTimeout) : (*server)->PrepareRestart(kTimeout)).ok()
             ? 0
             : 1;
}
