// The parts of a server, and the order in which they start and stop. This header is not installed.
//
// Threads: Start, StopApi, Finish and the destructor on the owner's thread. The other public
// methods from any thread.
// Ownership: members are destroyed from last to first.
#ifndef SOTTO_GOSSIP_SERVER_SERVER_CORE_H_
#define SOTTO_GOSSIP_SERVER_SERVER_CORE_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "gossip/agent/agent_internals.h"
#include "gossip/base/fork_watch.h"
#include "gossip/server/event_output.h"
#include "gossip/server/node_backend.h"
#include "gossip/server/server_host.h"
#include "gossip/server/server_sockets.h"
#include "gossip/server/services/service_registry.h"
#include "gossip/server/stop_wait.h"
#include "sotto/server.h"

namespace sotto {

class ServerCore {
 public:
  static constexpr std::chrono::seconds kTickInterval{5};
  // A leave flushes again, and must fit into the 10 s that `docker stop` allows.
  static constexpr std::chrono::seconds kLeaveFlushTimeout{3};
  // How long a stop waits for the answers to running commands.
  static constexpr std::chrono::seconds kAnswerGrace{1};

  ServerCore(ServerOptions options, ServerHost host);
  ~ServerCore();
  ServerCore(const ServerCore&) = delete;
  ServerCore& operator=(const ServerCore&) = delete;

  // After a failure, only the destructor may be called.
  absl::Status Start();

  const ForkGuard& fork() const { return fork_; }
  Agent& agent() { return *agent_; }
  AgentAdmin& admin() const { return AgentInternals::AdminOf(*agent_); }
  AdminBackend& backend() { return *backend_; }
  StopWait& stop_wait() { return stop_wait_; }

  // As in Server.
  std::string Metrics() const;
  absl::Status Ready() const;
  absl::Status Leave(std::chrono::milliseconds timeout);
  absl::Status PrepareRestart(std::chrono::milliseconds timeout);
  // Refuses further publishers, and returns whether PrepareRestart has nothing to wait for.
  bool CanRestartAtOnce();

  // Closes the admin API. Returns false if a command still runs after `grace`.
  bool StopApi(std::chrono::milliseconds grace) { return api_->Stop(grace); }
  // Stops the checks and the handlers, and stores what the next start needs.
  void Finish(bool for_restart);

 private:
  absl::Status StartParts();
  absl::Status StartAgent();
  AgentOptions OptionsOfAgent();
  bool ProgramAnswers(Agent& agent) const;
  void FinishNodeOptions(const LogSink& log, InternalNodeOptions& node);
  void ConfigureTags(InternalNodeOptions& node, const LogSink& log);
  void ConfigureServices(InternalNodeOptions& node, const LogSink& log);
  void QueueUpdate(const Event& event);
  void BeginServices();
  void StartApi();
  std::vector<HealthNote> StartNotes();
  void LogReady();
  absl::Status FlushTopics(std::chrono::milliseconds timeout);
  void WaitForTick();
  void Tick();

  const ForkGuard fork_;
  StopWait stop_wait_;
  const ServerOptions options_;
  const ServerHost host_;
  const Config& config_ = host_.loaded.config;
  DaemonLog* const log_ = host_.log.get();
  ProcessHooks default_hooks_;
  ProcessHooks& process_ = host_.process != nullptr ? *host_.process : default_hooks_;
  std::optional<boost::asio::io_context> own_io_;
  boost::asio::io_context& io_ = host_.io != nullptr ? *host_.io : own_io_.emplace(1);
  boost::asio::steady_timer tick_{io_};
  std::string health_ = "healthy";  // as last logged
  std::string summary_;             // as last reported
  std::atomic<bool> is_update_queued_{false};
  std::atomic<bool> has_urgent_event_{false};
  std::vector<HealthNote> start_notes_ = host_.start_notes;
  ServerSockets sockets_{config_};

  // The agent's callbacks use these.
  EventOutput output_{config_, log_};
  StateSyncWatch state_syncs_;
  std::unique_ptr<StoredTags> stored_tags_;
  std::unique_ptr<MergedTags> tags_;
  std::unique_ptr<ServiceRegistry> services_;  // uses the node from BeginServices until Finish

  std::unique_ptr<Agent> agent_;

  // These use the agent.
  std::unique_ptr<Node::Subscription> service_events_;
  std::unique_ptr<NodeBackend> backend_;
  std::unique_ptr<AdminServer> api_;
  std::thread loop_thread_;  // runs own_io_
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_SERVER_SERVER_CORE_H_
