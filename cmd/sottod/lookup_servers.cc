#include "cmd/sottod/lookup_servers.h"

#include <unistd.h>

#include <utility>

#include "absl/strings/ascii.h"
#include "cmd/sottod/dns/zone_source.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/base/clock.h"
#include "gossip/base/start_thread.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/system_limits.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/http/http_listener.h"
#include "gossip/server/server_sockets.h"
#include "gossip/server/services/state_access.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// Returns null if dns.bind is not set, or if this host does not have the address yet.
absl::StatusOr<std::unique_ptr<dns::Server>> OpenDns(const Config::Dns& config) {
  if (config.bind.empty()) return std::unique_ptr<dns::Server>();
  SOTTO_ASSIGN_OR_RETURN(const Endpoint endpoint, ParseHttpBind(config.bind));
  auto server = CatchSystemLimits([&] { return dns::Server::Open(endpoint); });
  if (ErrorCode(server.status()) == codes::kAddressNotLocal) return std::unique_ptr<dns::Server>();
  if (!server.ok()) return WithContext(server.status(), "dns.bind");
  return server;
}

// Returns -1 if consul.bind is not set, or if this host does not have the address yet.
absl::StatusOr<int> OpenConsul(const Config::Consul& config) {
  if (config.bind.empty()) return -1;
  SOTTO_ASSIGN_OR_RETURN(const Endpoint endpoint, ParseHttpBind(config.bind));
  absl::StatusOr<int> listener = OpenHttpListener(endpoint);
  if (ErrorCode(listener.status()) == codes::kAddressNotLocal) return -1;
  if (!listener.ok()) return WithContext(listener.status(), "consul.bind");
  return listener;
}

ClusterStateRef StateForDiscovery(const Node& node) {
  const ClusterStateRef state = node.State();
  return !state->ready() && state->stale()->is_served_early ? state->With({}, true) : state;
}

}  // namespace

absl::Status LookupServers::Open() {
  SOTTO_ASSIGN_OR_RETURN(dns_, OpenDns(config_.dns));
  SOTTO_ASSIGN_OR_RETURN(consul_listener_, OpenConsul(config_.consul));
  return absl::OkStatus();
}

void LookupServers::Start(Agent* agent) {
  agent_ = agent;
  StartDns();
  if (consul_listener_ >= 0) StartConsul(std::exchange(consul_listener_, -1));
}

void LookupServers::Retry() {
  RetryDns();
  RetryConsul();
}

void LookupServers::OnMembersChanged() {
  if (consul_ != nullptr) consul_->Wake();
}

void LookupServers::Stop() {
  consul_watch_.reset();
  consul_.reset();
  dns_.reset();
}

size_t LookupServers::ReservedDescriptors() const {
  return consul_ != nullptr ? consul::DefaultWaitingMax() : 0;
}

void LookupServers::Describe(LogRecord* record) const {
  if (dns_ != nullptr) record->fields.emplace_back("dns", config_.dns.bind);
  if (consul_ != nullptr) record->fields.emplace_back("consul", config_.consul.bind);
}

void LookupServers::StartDns() {
  if (dns_ == nullptr) return;
  // A state that is not ready makes DNS answer SERVFAIL.
  const auto state = [this, access = StateAccessOf(*agent_)] {
    return access().ok() ? StateForDiscovery(agent_->node())
                         : std::make_shared<const ClusterState>();
  };
  const auto view = [node = &agent_->node()] { return node->View(); };
  dns_->Start(dns::Responder(config_.dns.domain, dns::FollowState(state, config_.node.name, view),
                             {.ttl_s = static_cast<uint32_t>(config_.dns.ttl.millis() / 1000),
                              .addresses_max = static_cast<size_t>(config_.dns.addresses_max),
                              .datacenter = absl::AsciiStrToLower(config_.consul.datacenter)}));
}

// An address such as a container bridge's can appear after the start.
void LookupServers::RetryDns() {
  const Config::Dns& config = config_.dns;
  if (dns_ != nullptr || config.bind.empty()) return;
  auto server = OpenDns(config);
  if (!server.ok() || *server == nullptr) return LogNotStarted("dns", config.bind, server.status());
  dns_ = *std::move(server);
  const absl::Status started = CatchThreadLimit([this] { StartDns(); });
  if (started.ok()) return LogStarted("dns", config.bind);
  dns_.reset();
  LogNotStarted("dns", config.bind, started);
}

void LookupServers::StartConsul(int listener) {
  Node* const node = &agent_->node();
  consul_ = std::make_unique<consul::Server>(
      listener,
      consul::ServerOptions{.identity = {config_.node.name, config_.consul.datacenter},
                            .hosts = AcceptedHostNames(config_),
                            .first_index = static_cast<uint64_t>(UnixMillis()) * 1000},
      [node, access = StateAccessOf(*agent_)] {
        return consul::Snapshot{access(), StateForDiscovery(*node), node->View()};
      });
  consul_watch_ = node->WatchState([this](const ClusterStateRef&) { consul_->Wake(); });
}

void LookupServers::RetryConsul() {
  const Config::Consul& config = config_.consul;
  if (consul_ != nullptr || config.bind.empty()) return;
  const absl::StatusOr<int> listener = OpenConsul(config);
  if (listener.value_or(-1) < 0) return LogNotStarted("consul", config.bind, listener.status());
  const absl::Status started = CatchSystemLimits([&] {
    StartConsul(*listener);
    return absl::OkStatus();
  });
  if (started.ok()) return LogStarted("consul", config.bind);
  close(*listener);
  LogNotStarted("consul", config.bind, started);
}

// `status` is OK if the only obstacle is that this host does not have the address.
void LookupServers::LogNotStarted(const std::string& section, const std::string& bind,
                                  const absl::Status& status) {
  // A missing address is only a note, because a standby lacks its virtual address by design.
  const HealthNote note =
      status.ok() ? findings::kAddressNotLocal.Note(section, bind)
                  : findings::kBindFailed.WithCode(ErrorCode(status)).Note(status.message());
  const std::string& error = note.text;
  const std::lock_guard lock(bind_errors_mutex_);
  if (std::exchange(bind_errors_[section], note).text == error) return;
  const std::string advice = ". sottod keeps trying; correct " + section + ".bind if it is wrong";
  log_->Write({LogLevel::kWarn, section + "_not_started", {{"message", error + advice}}});
}

void LookupServers::LogStarted(const std::string& section, const std::string& bind) {
  log_->Write({LogLevel::kInfo, section + "_started", {{section, bind}}});
  const std::lock_guard lock(bind_errors_mutex_);
  bind_errors_.erase(section);
}

void LookupServers::AddNotes(std::vector<HealthNote>* notes) {
  const std::lock_guard lock(bind_errors_mutex_);
  for (const auto& [section, note] : bind_errors_) notes->push_back(note);
}

}  // namespace sotto
