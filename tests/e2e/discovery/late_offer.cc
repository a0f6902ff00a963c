// An embedding program for deploy_test.py. It offers its instance only at SIGUSR2, which the test
// sends once the port listens.
#include <sotto/server.h>

#include <chrono>
#include <csignal>
#include <iostream>

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGUSR2}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);

  const auto server = sotto::Server::Start({.config_file = argv[1]});
  absl::Status status = server.status();
  while (status.ok() && sigwaitinfo(&signals, nullptr) == SIGUSR2) {
    status = (*server)->agent().cluster().Offer({.name = "web", .port = 8080});
  }
  if (status.ok()) status = (*server)->Leave(std::chrono::seconds(5));
  if (!status.ok()) std::cerr << sotto::Describe(status) << "\n";
  return status.ok() ? 0 : 1;
}
