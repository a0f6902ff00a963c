// sotto: the command-line tool.
#include <unistd.h>

#include <iostream>
#include <string>
#include <vector>

#include "cmd/sotto/cli.h"
#include "cmd/terminal.h"

int main(int argc, char** argv) {
  const std::vector<std::string> args(argv + (argc > 0 ? 1 : 0), argv + argc);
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
