#include "sotto/server.h"

#include <utility>

#include "crypto/openssl_check.h"
#include "gossip/agent/hosts/first_contacts.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/poller.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/system_limits.h"
#include "gossip/server/advice.h"
#include "gossip/server/log/stderr_sink.h"
#include "gossip/server/server_core.h"
#include "gossip/server/server_host.h"
#include "gossip/server/start_checks.h"
#include "gossip/server/stop_wait.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

absl::StatusOr<std::unique_ptr<Server>> StartEmbedded(ServerOptions options) {
  SOTTO_RETURN_IF_ERROR(CheckLinkedOpenSsl());
  SOTTO_ASSIGN_OR_RETURN(ServerHost host, LoadEmbeddedHost(options));
  const Config config = host.loaded.config;
  auto server = ServerInternals::Start(std::move(options), std::move(host));
  if (!server.ok())
    return WithRealValues(server.status(), RealValuesOf(config, /*is_embedded=*/true));
  AwaitFirstContacts(config, (*server)->agent().node());
  return server;
}

}  // namespace

LogSink StderrLog() { return StderrSink(); }

std::string DescribeWithAdvice(const absl::Status& status) {
  return status.ok() || IsStatusOfFindings(status) ? std::string(status.message())
                                                   : AdviceText(status);
}

Server::Server(std::unique_ptr<ServerCore> core) : core_(std::move(core)) {}

Server::~Server() {
  if (core_->fork().InChild()) NeverDestroy(std::move(core_));
}

absl::StatusOr<std::unique_ptr<Server>> Server::Start(ServerOptions options) {
  StopWait during_start;
  if (options.handle_signals) during_start.CatchSignals();
  auto server = StartEmbedded(std::move(options));
  if (!server.ok()) {
    during_start.ResendAtEnd();
  } else if (during_start.IsStopRequested()) {
    (*server)->core_->stop_wait().RequestStop();
  }
  return server;
}

absl::StatusOr<std::unique_ptr<Server>> ServerInternals::Start(ServerOptions options,
                                                               ServerHost host) {
  std::unique_ptr<ServerCore> core;
  SOTTO_RETURN_IF_ERROR(CatchSystemLimits([&] {
    core = std::make_unique<ServerCore>(std::move(options), std::move(host));
    return absl::OkStatus();
  }));
  SOTTO_RETURN_IF_ERROR(core->Start());
  return std::unique_ptr<Server>(new Server(std::move(core)));
}

ServerCore& ServerInternals::CoreOf(Server& server) { return *server.core_; }

Agent& Server::agent() { return core_->agent(); }

std::string Server::Metrics() const { return core_->fork().InChild() ? "" : core_->Metrics(); }

absl::Status Server::Reload() {
  SOTTO_RETURN_IF_ERROR(core_->fork().Check());
  return core_->backend().Reload().status();
}

absl::Status Server::Ready() const {
  SOTTO_RETURN_IF_ERROR(core_->fork().Check());
  return core_->Ready();
}

// It polls, because readiness depends on findings that have no event.
absl::Status Server::WaitReady(std::chrono::milliseconds timeout) const {
  SOTTO_RETURN_IF_ERROR(core_->fork().Check());
  const Node& node = core_->agent().node();
  const Poller poller(timeout, std::chrono::milliseconds(20));
  while (true) {
    const Standing standing = node.View()->standing;
    absl::Status status = core_->Ready();
    if (standing.leaving || standing.left || standing.name_conflict) return status;
    if (status.ok()) status = node.State()->CheckReady();
    if (status.ok()) return status;
    if (core_->stop_wait().IsStopRequested()) {
      return CodedError(absl::StatusCode::kCancelled, ErrorCode(status),
                        "the program was told to stop before the node was ready");
    }
    if (!poller.Wait()) {
      return CodedError(absl::StatusCode::kDeadlineExceeded, ErrorCode(status),
                        std::string(status.message()));
    }
  }
}

bool Server::WaitForStop(std::chrono::milliseconds timeout) {
  if (core_->fork().InChild()) return true;
  return core_->stop_wait().Wait(timeout, [this] { Reload().IgnoreError(); });  // logged
}

absl::Status Server::Leave(std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(core_->fork().Check());
  return core_->Leave(timeout);
}

absl::Status Server::PrepareRestart(std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(core_->fork().Check());
  return core_->PrepareRestart(timeout);
}

}  // namespace sotto
