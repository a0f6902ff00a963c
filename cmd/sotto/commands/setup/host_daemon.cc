#include "cmd/sotto/commands/setup/host_daemon.h"

#include <signal.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <fstream>

#include "absl/strings/str_cat.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/complaint.h"
#include "gossip/base/descriptor.h"
#include "gossip/base/poller.h"
#include "gossip/base/socket_address.h"
#include "gossip/server/api/client/api_client.h"
#include "sotto/coded_error.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"

namespace sotto::cli {
namespace {

// sottod needs at most 10 s to leave and exit.
constexpr std::chrono::seconds kStopWithin{20};
constexpr double kAskWithinS = 2;
// After the loss of the state directory, only the answer shows whose process it is.
constexpr double kAskWithoutStateWithinS = 10;

// The kernel's answer is valid in this PID namespace, and does not need a responsive daemon.
pid_t ListenerOf(const std::string& socket_path) {
  const Descriptor fd(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  ucred peer{};
  socklen_t size = sizeof(peer);
  const bool is_known = fd.ok() && ConnectSocket(fd.get(), socket_path) == 0 &&
                        getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0;
  return is_known ? peer.pid : 0;
}

std::vector<std::string> ReadProc(pid_t pid, const char* name, char separator) {
  std::ifstream file(absl::StrCat("/proc/", pid, "/", name));
  std::vector<std::string> items;
  for (std::string item; std::getline(file, item, separator);) items.push_back(item);
  return items;
}

// A daemon that was merely started from within a service is not that service's main process.
std::string UnitOf(pid_t pid) {
  const std::vector<std::string> environment = ReadProc(pid, "environ", '\0');
  const std::string mark = absl::StrCat("SYSTEMD_EXEC_PID=", pid);
  if (std::find(environment.begin(), environment.end(), mark) == environment.end()) return {};
  for (const std::string& line : ReadProc(pid, "cgroup", '\n')) {
    if (line.find("/system.slice/") == std::string::npos || !line.ends_with(".service")) continue;
    return line.substr(line.rfind('/') + 1);
  }
  return {};
}

std::vector<std::string> SetFlagsOf(pid_t pid) {
  const std::vector<std::string> words = ReadProc(pid, "cmdline", '\0');
  std::vector<std::string> sets;
  for (size_t i = 1; i < words.size(); ++i) {
    if (words[i - 1] == "--set") sets.push_back(words[i]);
    if (words[i].starts_with("--set=")) sets.push_back(words[i].substr(words[i].find('=') + 1));
  }
  return sets;
}

// A process that has exited has no command line, even while its parent has not collected it.
bool IsRunning(pid_t pid) { return pid > 0 && !ReadProc(pid, "cmdline", '\0').empty(); }

}  // namespace

HostDaemon FindDaemon(const Config& config) {
  const pid_t pid = ListenerOf(config.admin.socket);
  HostDaemon daemon;
  daemon.is_embedded = StateDirectory(config.node.state_dir).IsEmbedded();
  if (pid <= 0) return daemon;
  const bool is_in_use = NodeState::IsInUse(config.node.state_dir);
  const api::ApiClient client(config.admin.socket,
                              is_in_use ? kAskWithinS : kAskWithoutStateWithinS);
  const auto status = client.Call(api::kGetStatus);
  // Another node on this machine may use the same default socket.
  const bool is_ours = status.ok() ? status->data.node == config.node.name &&
                                         status->data.cluster == config.node.cluster
                                   : is_in_use;
  if (!is_ours) return daemon;
  daemon.pid = pid;
  // The mark is missing if the state directory was lost.
  if (status.ok() && status->data.embedded) daemon.is_embedded = true;
  if (!daemon.is_embedded) {
    daemon.unit = UnitOf(pid);
    daemon.sets = SetFlagsOf(pid);
  }
  if (!status.ok() || status->data.health == "critical") return daemon;
  const auto members = client.Call(api::kGetMembers);
  if (!members.ok()) return daemon;
  for (const api::Member& member : members->data) {
    const bool is_other = member.name != config.node.name;
    daemon.has_peers = daemon.has_peers || (is_other && member.state == "alive");
  }
  return daemon;
}

absl::Status CheckNoEmbedderRuns(const std::string& state_dir, const HostDaemon& daemon) {
  const bool runs = (daemon.is_embedded && daemon.pid != 0) ||
                    (StateDirectory(state_dir).IsEmbedded() && NodeState::IsInUse(state_dir));
  if (!runs) return absl::OkStatus();
  const std::string process = daemon.pid == 0 ? "" : absl::StrCat(" (pid ", daemon.pid, ")");
  const absl::Status status = CodedError(
      absl::StatusCode::kAlreadyExists, codes::kStateInUse,
      "a running program" + process + " uses " + state_dir + ", and nothing was changed");
  return WithAdvice(status, {.why = "That program embeds the node, so sotto does not stop it.",
                             .fix = "Stop the program, then run the same command again."});
}

absl::Status StopDaemon(const Config& config, const HostDaemon& daemon) {
  if (daemon.is_embedded) return CheckNoEmbedderRuns(config.node.state_dir, daemon);
  if (!daemon.unit.empty()) RunProgram({"systemctl", "stop", daemon.unit});
  // A daemon that is already exiting has closed its socket, so it has no known process id.
  bool may_stop = true;
  if (IsRunning(daemon.pid)) {
    may_stop = kill(daemon.pid, SIGTERM) == 0 || errno == ESRCH;
    kill(daemon.pid, SIGCONT);
  }
  const Poller poller(kStopWithin, std::chrono::milliseconds(20));
  while (IsRunning(daemon.pid) || NodeState::IsInUse(config.node.state_dir)) {
    if (!may_stop || !poller.Wait()) {
      return WithAdvice(CodedError(absl::StatusCode::kAlreadyExists, codes::kStateInUse,
                                   "cannot stop the sottod that uses " + config.node.state_dir),
                        {.fix = "Stop sottod, then run the same command again with --no-start."});
    }
  }
  return absl::OkStatus();
}

}  // namespace sotto::cli
