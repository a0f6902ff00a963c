// sotto: the command-line tool.
#include <unistd.h>

#include <csignal>
#include <iostream>
#include <string>
#include <vector>

#include "cmd/openssl_config.h"
#include "cmd/sotto/cli.h"
#include "cmd/sotto/hide_tokens.h"
#include "cmd/terminal.h"

namespace {

extern "C" void ExitOnSignal(int number) { _exit(128 + number); }

}  // namespace

int main(int argc, char** argv) {
  sotto::IgnoreOpenSslConfig();
  // The kernel drops a signal for a container's PID 1 unless that process handles it.
  if (getpid() == 1) {
    for (const int number : {SIGINT, SIGTERM}) std::signal(number, ExitOnSignal);
  }
  const std::vector<std::string> args(argv + (argc > 0 ? 1 : 0), argv + argc);
  sotto::cli::HideTokensInArguments({argv, argv + argc});
  sotto::cli::Streams streams;
  streams.in = &std::cin;
  streams.out = &std::cout;
  streams.err = &std::cerr;
  streams.in_is_terminal = isatty(STDIN_FILENO) == 1;
  streams.out_is_terminal = isatty(STDOUT_FILENO) == 1;
  streams.err_is_terminal = isatty(STDERR_FILENO) == 1;
  streams.reader_gone = sotto::IsOutputAbandoned;
  streams.columns = sotto::SizeOfTerminal().columns;
  return sotto::cli::RunCli(args, streams);
}
