// Advice for errors about the daemon. It names only commands that apply to this host: systemctl is
// of no use for a node that was started from a directory, or on a host that was never set up.
#ifndef SOTTO_GOSSIP_SERVER_API_CLIENT_ADVICE_H_
#define SOTTO_GOSSIP_SERVER_API_CLIENT_ADVICE_H_

#include <string>

namespace sotto::api {

// How the sottod behind a socket is run.
enum class DaemonSetup {
  kNone,     // the default socket, on a host without the default configuration file
  kService,  // the packaged systemd service
  kManual,   // anything else
};

struct HostFacts {
  std::string default_socket;  // for this user
  bool has_config = false;     // the default configuration file exists, or this user cannot tell
  bool has_systemd = false;
};

// Whether this process is in the group sotto-app. The socket's permissions tell that only while
// sottod runs.
bool IsInAppGroup();

HostFacts FactsOfThisHost();
DaemonSetup SetupOf(const std::string& socket, const HostFacts& host = FactsOfThisHost());

// What to do when no daemon listens on the socket.
std::string StartAdvice(DaemonSetup setup);
// What to do when the daemon does not answer in time.
std::string TimeoutAdvice(DaemonSetup setup);
// How to keep a node out of the cluster after `sotto leave`.
std::string LeaveAdvice(DaemonSetup setup);

}  // namespace sotto::api

#endif  // SOTTO_GOSSIP_SERVER_API_CLIENT_ADVICE_H_
