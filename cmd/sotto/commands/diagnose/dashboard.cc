// sotto dashboard: serves the web UI (cmd/web) to a local browser until the command exits.
#include <unistd.h>

#include <cstdlib>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "cmd/sotto/commands/commands.h"
#include "cmd/sotto/commands/run_program.h"
#include "cmd/sotto/interrupt.h"
#include "cmd/sotto/output/json_text.h"
#include "cmd/sotto/output/render.h"
#include "cmd/sotto/verb.h"
#include "cmd/web/web_server.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/api/client/api_client.h"

namespace sotto::cli {
namespace {

struct DashboardFlags {
  std::vector<std::string> sockets;
  bool no_open = false;
};

bool HasDesktop() {
  return std::getenv("DISPLAY") != nullptr || std::getenv("WAYLAND_DISPLAY") != nullptr;
}

// Under sudo, the link can open in the browser that the user is already running.
uid_t DesktopUser() {
  const char* const sudo_uid = std::getenv("SUDO_UID");
  uid_t user = 0;
  return sudo_uid != nullptr && absl::SimpleAtoi(sudo_uid, &user) ? user : geteuid();
}

std::string PortForwardCommand(const std::string& port) {
  if (std::getenv("KUBERNETES_SERVICE_HOST") != nullptr)
    return "kubectl port-forward THIS-POD " + port;
  return "ssh -L " + port + ":127.0.0.1:" + port + " THIS-HOST";
}

absl::StatusOr<int> Show(Context& context, const DashboardFlags& flags) {
  std::vector<std::string> sockets = flags.sockets;
  if (sockets.empty()) {
    SOTTO_ASSIGN_OR_RETURN(sockets.emplace_back(), context.SocketPath());
  }
  for (std::string& socket : sockets) {
    if (socket.starts_with("unix:")) socket.erase(0, 5);
    SOTTO_RETURN_IF_ERROR(ApiClient(socket, context.TimeoutOr(5)).Call(api::kGetVersion).status());
  }
  Interrupt interrupt;
  SOTTO_ASSIGN_OR_RETURN(const auto server, WebServer::StartWithLink(sockets, DesktopUser()));
  const std::string link = server->link();
  const std::string port = link.substr(0, link.rfind('/')).substr(link.find(':', 6) + 1);
  const int printed = PrintOne(
      context, LocalEnvelope("sotto.dashboard/1", {{"link", link}}), [&](std::ostream& out) {
        out << link << "\n"
            << "The link works once, in one browser. To open it from another machine, forward the "
               "port first:\n"
            << "  " << PortForwardCommand(port) << "\n";
      });
  context.out().flush();
  if (printed != kExitOk) return printed;
  if (!flags.no_open && HasDesktop()) RunProgram({"xdg-open", server->browser_link()});
  context.Note("Press Ctrl-C to stop the web UI.");
  while (!interrupt.raised() && !context.ReaderGone()) interrupt.Sleep(1);
  return kExitOk;
}

}  // namespace

void AddDashboard(Verb& root) {
  const auto flags = std::make_shared<DashboardFlags>();
  Verb verb = root.Sub("dashboard", "Open a read-only web UI for the cluster")
                  .Details(
                      "Serves the web UI on 127.0.0.1 until you press Ctrl-C, and prints a "
                      "single-use login link.");
  verb.Words(
          "SOCKET", &flags->sockets, 0, 64,
          "Admin sockets of the nodes on this machine to show (default: the local node's socket)")
      .Switch("--no-open", &flags->no_open, "Print the link without opening a browser")
      .Example("sotto dashboard", "Open the web UI in the default browser")
      .RunWith(Show, flags);
}

}  // namespace sotto::cli
