// What a server gets from the code that starts it: a checked configuration, a log, and the parts
// that belong to the process. The defaults are those of an embedded server. This header is not
// installed.
//
// Ownership: the pointers are borrowed, and must outlive the server.
#ifndef SOTTO_GOSSIP_SERVER_SERVER_HOST_H_
#define SOTTO_GOSSIP_SERVER_SERVER_HOST_H_

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/server/config/config.h"
#include "gossip/server/log/log.h"
#include "sotto/agent.h"
#include "sotto/health_note.h"
#include "sotto/server.h"

namespace sotto {

// sottod overrides these to talk to systemd, and to attach DNS and the Consul API.
class ProcessHooks {
 public:
  virtual ~ProcessHooks() = default;

  // These run during the start, in this order.
  //
  // The server's sockets are open, and the cluster knows nothing yet. An error fails the start.
  virtual absl::Status BeforeAgentStart() { return absl::OkStatus(); }
  virtual void AfterAgentStart(Agent& /*agent*/) {}
  // How many files the server may open. By default, the program keeps half of its limit.
  virtual size_t DescriptorBudget() const;
  virtual void DescribeListeners(LogRecord* /*ready*/) const {}
  virtual void OnStartFailed() {}  // after AfterAgentStart, while the agent still exists

  // These run on the server's loop.
  virtual void OnTimer() {}  // every 5 s
  virtual void OnMembersChanged() {}
  virtual void OnSummaryChanged(const std::string& /*summary*/) {}

  // These run on any thread.
  virtual void OnReload(bool /*is_running*/) {}
  virtual void AddNotes(std::vector<HealthNote>* /*notes*/) {}
};

struct ServerHost {
  ConfigSources sources;
  ConfigResult loaded;  // without errors
  std::shared_ptr<DaemonLog> log;

  // Null in an embedded server.
  ProcessHooks* process = nullptr;
  // The server's loop. Its owner stops it, and then calls ServerCore::StopApi and Finish.
  // Null: the server starts a thread, and its destructor does all that.
  boost::asio::io_context* io = nullptr;
  const char* member_allow = nullptr;  // as in AgentHost
  std::vector<HealthNote> start_notes{};
  // The file's tags, if those in `loaded` were inherited across sottod's own restart.
  std::optional<std::vector<Tag>> configured_tags{};
};

// The calls of a server that only sottod uses.
class ServerInternals {
 public:
  // As Server::Start, for a caller that has loaded the configuration.
  static absl::StatusOr<std::unique_ptr<Server>> Start(ServerOptions options, ServerHost host);
  static ServerCore& CoreOf(Server& server);
};

// Loads and checks the configuration of an embedded server, and opens its log.
absl::StatusOr<ServerHost> LoadEmbeddedHost(const ServerOptions& options);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVER_HOST_H_
