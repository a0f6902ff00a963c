// server CONFIG_FILE: a daemon that is a full cluster member. The `sotto` CLI operates it.
#include <sotto/server.h>
#include <unistd.h>

#include <csignal>
#include <iostream>

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, SIGUSR1}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);  // before Start, whose threads inherit the mask

  const auto server = sotto::Server::Start({
      .config_file = argv[1],
      .on_left = [] { kill(getpid(), SIGTERM); },  // after `sotto leave`
      .log = [](const sotto::LogRecord& record) { std::cerr << FormatRecord(record) + "\n"; },
  });
  if (!server.ok()) {
    std::cerr << sotto::Describe(server.status()) << "\n";
    return 1;
  }

  // Your own work goes here. It uses the cluster through (*server)->agent().
  int signal = 0;
  while (sigwait(&signals, &signal) == 0 && signal == SIGHUP) (*server)->Reload().IgnoreError();

  const std::chrono::seconds timeout(5);
  const absl::Status status =
      signal == SIGUSR1 ? (*server)->PrepareRestart(timeout) : (*server)->Leave(timeout);
  status.IgnoreError();  // the server has logged it
}
