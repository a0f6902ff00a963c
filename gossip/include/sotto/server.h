// An agent that operators manage with the `sotto` CLI. It adds the configuration file, the admin
// API, health, metrics, handlers and service checks. sottod is a program around this class.
//
//   auto server = sotto::Server::Start({.config_file = "/var/lib/app/sotto/sottod.toml"});
//   if (!server.ok()) return Fail(sotto::DescribeWithAdvice(server.status()));
//   sotto::Cluster& cluster = (*server)->agent().cluster();
//
// Link sotto::server (CMake), sotto-server (pkg-config) or @sotto//:server (Bazel).
// The server changes no limit. By default, it installs no signal handler and prints nothing.
// Threads: every method may be called from any thread. Callbacks must use their Agent argument
// instead, because they also run during Start and the destructor.
// Ownership: the destructor cancels waiting commands and joins the server's threads, so do not
// destroy the server from a callback. The destructor does not announce a leave.
// In a forked child, calls fail with NODE_NOT_READY, and the destructor does nothing.
// Errors: statuses with codes; nothing throws.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_SERVER_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_SERVER_H_

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "sotto/abseil.h"
#include "sotto/agent.h"

namespace sotto {

class ServerCore;

// A sink for ServerOptions::log that writes to standard error from its own thread. If nobody reads
// there, it drops lines and later logs their number. A server with this sink logs as sottod does,
// so log.format applies, and log.file replaces standard error.
// An Agent or a Node can use it too. It then has the same rate limits, and omits debug records.
LogSink StderrLog();

// An error as sottod prints it: the code and the message, then the cause and what to do.
// It has no final line break. Empty for OK.
std::string DescribeWithAdvice(const absl::Status& status);

// Most programs set only `config_file`. Callbacks must not throw.
struct ServerOptions {
  // The sottod.toml that `sotto init` or `sotto join` wrote. As in sottod, the files in conf.d and
  // the SOTTO_SECTION__KEY variables override it.
  // Empty only for identical replicas, docs/replicas.md: no file is read.
  std::string config_file{};
  // Each is "section.key=value", as for `sottod --set`. The CLI does not see these settings.
  std::vector<std::string> overrides{};
  // As `sottod --accept-rollback`. Set it for one start after the database was restored.
  // Without it, the operator can set SOTTO_ACCEPT_ROLLBACK (docs/database.md).
  bool accept_rollback = false;

  // As in AgentOptions. The configured handlers receive the same events and queries. The first
  // answer to a query counts.
  std::function<void(Agent&, const Event&, const NodeView&)> on_event{};
  std::function<void(Agent&, const UserEvent&)> on_user_event{};
  std::function<void(Agent&, const ReceivedQuery&)> on_query{};
  // The node has left because of `sotto leave`. Tell another thread to destroy the server.
  std::function<void()> on_left{};

  // Receives the records that sottod would log, one at a time. It must not block or call the
  // server. Null: only log.file gets them, if it is set.
  LogSink log{};
  // As in AgentOptions. `tags` and `services` start empty, and take the program's own.
  std::function<void(NodeOptions&)> configure_node{};
  // Start installs the handlers of WaitForStop first, so that no signal is missed.
  // If Start fails, it restores the previous handlers, and sends a caught stop signal again.
  bool handle_signals = false;
};

class Server {
 public:
  // Blocks on the disk and the database. For a bad configuration, the status has the code of the
  // first error and the text that sottod prints. Also ADMIN_SOCKET_IN_USE, and the codes of
  // Agent::Start. After a failure, the same call can be repeated.
  // A replica also waits up to 2 s for its first dials, so that it knows the leader.
  static absl::StatusOr<std::unique_ptr<Server>> Start(ServerOptions options);
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // On its node, SetTags, Offer and Withdraw change only the program's own tags and instances.
  // The operator's value wins for a tag that both set, and the operator's drain outlasts an Offer.
  // SERVICE_IN_CONFIG: the configuration or the admin API has defined an instance with that id.
  Agent& agent();

  // The text of /metrics, in the Prometheus format 0.0.4. Empty in a forked child.
  std::string Metrics() const;
  // Applies the configuration file as `sotto reload` does. After an error nothing has changed.
  absl::Status Reload();

  // The answer of /readyz: OK, or UNAVAILABLE NODE_NOT_READY with the reason.
  absl::Status Ready() const;
  // Waits until Ready() is OK and State()->ready() holds. DEADLINE_EXCEEDED with NODE_NOT_READY or
  // STATE_NOT_READY. A node that has left or lost its name gets the error of Ready() at once.
  // CANCELLED: a stop signal was caught, as for WaitForStop.
  absl::Status WaitReady(std::chrono::milliseconds timeout) const;

  // Waits for SIGTERM, SIGINT or `sotto leave`, and calls Reload for SIGHUP. It returns false if
  // `timeout` passes first. After true, stop your own work, and call Leave. Later calls, and calls
  // in a forked child, return true at once.
  // Without `handle_signals`, the first call installs the signal handlers. They replace the
  // program's own until the destructor runs. Only the first SIGINT is caught.
  bool WaitForStop(std::chrono::milliseconds timeout = std::chrono::milliseconds::max());

  // Call one of these two before the destructor. Both refuse further publishers on the admin API,
  // flush the topics, and give virtual addresses time to move.
  //
  // Leave then announces a graceful leave. `timeout` and the result are those of Agent::Leave.
  absl::Status Leave(std::chrono::milliseconds timeout);
  // The node stays a member. `timeout` and the result are those of Topics::Flush.
  absl::Status PrepareRestart(std::chrono::milliseconds timeout);

 private:
  friend class ServerInternals;
  explicit Server(std::unique_ptr<ServerCore> core);

  std::unique_ptr<ServerCore> core_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_SERVER_H_
