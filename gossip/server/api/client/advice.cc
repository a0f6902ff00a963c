#include "gossip/server/api/client/advice.h"

#include <grp.h>
#include <unistd.h>

#include <cerrno>
#include <vector>

#include "gossip/server/config/config.h"
#include "store/files/state_directory.h"

namespace sotto::api {
namespace {

// sottod writes this file when it leaves. While it exists, sottod.service does not start at boot.
std::string LeftMarker() { return StateDirectory("/var/lib/sotto").PathOf(StateFile::kLeft); }

}  // namespace

bool IsInAppGroup() {
  group entry{};
  group* found = nullptr;
  std::vector<char> buffer(size_t{1} << 20);  // for the names of all members
  getgrnam_r("sotto-app", &entry, buffer.data(), buffer.size(), &found);
  return found != nullptr && (entry.gr_gid == getegid() || group_member(entry.gr_gid) != 0);
}

HostFacts FactsOfThisHost() {
  const std::string config(kDefaultConfigPath);
  return {.default_socket = DefaultSocketPath(),
          .has_config = access(config.c_str(), F_OK) == 0 || errno == EACCES,
          .has_systemd = access("/run/systemd/system", F_OK) == 0};
}

DaemonSetup SetupOf(const std::string& socket, const HostFacts& host) {
  const bool is_service_socket = socket == "/run/sotto/admin.sock" || socket == kServiceAppSocket;
  if (!is_service_socket && socket != host.default_socket) return DaemonSetup::kManual;
  if (!host.has_config) return DaemonSetup::kNone;
  // A stopped service has no socket, so other users end up with their own default socket.
  return host.has_systemd ? DaemonSetup::kService : DaemonSetup::kManual;
}

std::string StartAdvice(DaemonSetup setup) {
  switch (setup) {
    case DaemonSetup::kNone:
      return "This host is not set up. Create a cluster with `sotto init NAME`, or join one with "
             "`sotto join TOKEN`. For a node in another directory, pass --config FILE.";
    case DaemonSetup::kService:
      if (access(LeftMarker().c_str(), F_OK) == 0) {
        return "This node left its cluster with `sotto leave`. To rejoin, run `systemctl start "
               "sottod`.";
      }
      return "Run `systemctl status sottod` to see why sottod is not running.";
    case DaemonSetup::kManual:
      break;
  }
  return "Start the node with `sottod --config FILE`. If it uses another socket, pass --target "
         "unix:PATH.";
}

std::string TimeoutAdvice(DaemonSetup setup) {
  const std::string advice =
      "Try again with a longer --timeout. If that fails too, read the node's log";
  return advice + (setup == DaemonSetup::kService ? ": journalctl -u sottod -n 20" : ".");
}

std::string LeaveAdvice(DaemonSetup setup) {
  const std::string reset =
      " To remove it for good, run `sotto reset` here and `sotto forget NAME` on a member.";
  if (setup != DaemonSetup::kService) {
    return "The node can rejoin the cluster when sottod starts again." + reset;
  }
  if (access(LeftMarker().c_str(), F_OK) != 0 && errno == ENOENT) {
    return "The node rejoins at the next boot unless you run `systemctl disable sottod`." + reset;
  }
  return "The node stays out after a reboot. To rejoin, run `systemctl start sottod`." + reset;
}

}  // namespace sotto::api
