// The command-line options of sottod, with their text for `--help` and the man page.
#ifndef SOTTO_CMD_SOTTOD_COMMAND_LINE_H_
#define SOTTO_CMD_SOTTOD_COMMAND_LINE_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace CLI {
class App;
}

namespace sotto {

struct DaemonFlags {
  std::string config;
  std::vector<std::string> set;
  bool check = false;
  bool accept_rollback = false;
  bool is_answered = false;  // the text of --help or --version was printed
};

inline constexpr std::string_view kDaemonExamples =
    "  sottod --config /etc/sotto/sottod.toml\n"
    "  sottod --config gw-1.toml --set log.level=debug\n"
    "  sottod --config gw-1.toml --check\n"
    "  SOTTO_NODE__NAME=gw-2 sottod\n";
inline constexpr std::string_view kDaemonSummary =
    "the sotto cluster membership daemon. Run one sottod on each node. `sotto init` and\n"
    "`sotto join` write its configuration and start it.";
inline constexpr std::string_view kDaemonSignals =
    "SIGTERM or SIGINT: leave the cluster gracefully (within 5 s) and exit.\n"
    "  A second SIGTERM or SIGINT exits immediately.\n"
    "  SIGHUP: reload the log level, tags, handlers, certificates and key-encryption keys.\n"
    "  If any of them is invalid, nothing changes.\n"
    "  SIGUSR1: exit without leaving the cluster, so that other members see a restart.\n";
inline constexpr std::string_view kDaemonExitCodes =
    "0: stopped on request.\n"
    "  1: failed, or exited before it finished leaving the cluster.\n"
    "  2: invalid command line.\n"
    "  75: temporary failure, try again later (a port, directory or socket is in use, or an\n"
    "  address or the database is unavailable).\n"
    "  78: invalid configuration.\n";

// `flags` outlives the parse.
void DeclareCommandLine(CLI::App* app, DaemonFlags* flags);
// INVALID_ARGUMENT says what is wrong with the command line.
absl::StatusOr<DaemonFlags> ParseCommandLine(int argc, char** argv);

}  // namespace sotto

#endif  // SOTTO_CMD_SOTTOD_COMMAND_LINE_H_
