#include "cmd/server/server.h"

#include <utility>

#include "cmd/server/server_core.h"
#include "cmd/server/server_host.h"
#include "crypto/openssl_check.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/status_macros.h"

namespace sotto {

Server::Server(std::unique_ptr<ServerCore> core) : core_(std::move(core)) {}

Server::~Server() {
  if (core_->fork().InChild()) NeverDestroy(std::move(core_));
}

absl::StatusOr<std::unique_ptr<Server>> Server::Start(ServerOptions options) {
  SOTTO_RETURN_IF_ERROR(CheckLinkedOpenSsl());
  SOTTO_ASSIGN_OR_RETURN(ServerHost host, LoadEmbeddedHost(options));
  return Start(std::move(options), std::move(host));
}

absl::StatusOr<std::unique_ptr<Server>> Server::Start(ServerOptions options, ServerHost host) {
  auto core = std::make_unique<ServerCore>(std::move(options), std::move(host));
  SOTTO_RETURN_IF_ERROR(core->Start());
  return std::unique_ptr<Server>(new Server(std::move(core)));
}

Agent& Server::agent() { return core_->agent(); }

ServerCore& Server::core() { return *core_; }

std::string Server::Metrics() const { return core_->fork().InChild() ? "" : core_->Metrics(); }

absl::Status Server::Reload() {
  SOTTO_RETURN_IF_ERROR(core_->fork().Check());
  return core_->backend().Reload().status();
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
