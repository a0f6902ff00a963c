#include "gossip/server/server_sockets.h"

#include <unistd.h>

#include <cerrno>

#include "gossip/agent/findings/daemon.h"
#include "gossip/base/clock.h"
#include "gossip/base/fork_watch.h"
#include "gossip/base/status_macros.h"
#include "gossip/server/admin/client_limits.h"
#include "gossip/server/config/http_bind.h"
#include "gossip/server/http/host_names.h"
#include "gossip/server/http/http_listener.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {

std::vector<std::string> AcceptedHostNames(const Config& config) {
  std::vector<std::string> names =
      NamesOfThisHost({config.node.name}, DomainsOf(config.gossip.join));
  names.insert(names.end(), config.http.hosts.begin(), config.http.hosts.end());
  return names;
}

ServerSockets::~ServerSockets() {
  if (monitor_listener_ >= 0) close(monitor_listener_);
}

absl::Status ServerSockets::Open() {
  const Config::Admin& admin = config_.admin;
  SOTTO_ASSIGN_OR_RETURN(admin_, AdminSocket::Open(admin.socket, admin.group));
  if (!admin_->group_note().empty()) {
    start_notes_.push_back(findings::kAdminGroupShutOut.Note(admin_->group_note()));
  }
  SOTTO_RETURN_IF_ERROR(OpenMonitor());
  view_ = OpenExtraSocket(admin.view_socket, admin.view_group, "admin.view_socket",
                          codes::kViewSocketClosed);
  app_ = OpenExtraSocket(
      admin.app_socket.empty() ? AppSocketOfService(admin.app_group) : admin.app_socket,
      admin.app_group, "admin.app_socket", codes::kAppSocketClosed);
  for (const AdminSocket* socket : {admin_.get(), view_.get(), app_.get()}) {
    if (socket == nullptr) continue;
    if (auto files = socket->group_files()) groups_.push_back(*std::move(files));
  }
  return absl::OkStatus();
}

absl::Status ServerSockets::OpenMonitor() {
  if (config_.http.bind.empty()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const Endpoint endpoint, ParseHttpBind(config_.http.bind));
  if (!config_.http.tls_cert.empty()) {
    monitor_tls_ = std::make_unique<MonitorTls>(config_.http.tls_cert, config_.http.tls_key);
    SOTTO_RETURN_IF_ERROR(WithContext(monitor_tls_->Load(), "http.tls"));
  }
  const absl::StatusOr<int> listener = OpenDualStackListener(endpoint);
  if (!listener.ok()) return WithContext(listener.status(), "http.bind");
  monitor_listener_ = *listener;
  MarkParentOnly(monitor_listener_);
  monitor_hosts_ = AcceptedHostNames(config_);
  return absl::OkStatus();
}

// Null if `path` is empty or unusable. Trouble with this socket must not keep the node down.
std::shared_ptr<AdminSocket> ServerSockets::OpenExtraSocket(const std::string& path,
                                                            const std::string& group,
                                                            const char* setting, const char* code) {
  if (path.empty()) return nullptr;
  const auto note = [&](const std::string& text) {
    start_notes_.push_back(findings::kSocketUnusable.WithCode(code).Note(setting, text));
  };
  // A directory can be opened to only one group.
  const Config::Admin& admin = config_.admin;
  const auto shares_with = [&](const std::string& other, const std::string& other_group) {
    return !other.empty() && FolderOf(other) == FolderOf(path) && other_group != group;
  };
  const bool shares_with_admin = shares_with(admin.socket, admin.group);
  if (shares_with_admin || shares_with(admin.view_socket, admin.view_group)) {
    start_notes_.push_back(findings::kSocketSharesDirectory.WithCode(code).Note(
        setting, shares_with_admin ? "admin.socket" : "admin.view_socket"));
    return nullptr;
  }
  auto socket = AdminSocket::Open(path, group);
  if (!socket.ok()) {
    note(std::string(socket.status().message()));
    return nullptr;
  }
  extra_sockets_.emplace_back(path, code);
  if (!(*socket)->group_note().empty()) note((*socket)->group_note());
  return *std::move(socket);
}

std::unique_ptr<AdminServer> ServerSockets::Serve(size_t descriptors, AdminBackend* backend,
                                                  EventRing* events, const RealValues& values) {
  const ClientLimits limits = ClientLimitsFor(descriptors, app_ != nullptr);
  admin_subscribers_ = std::make_shared<SubscriberPool>(limits.admin_subscriptions);
  app_subscribers_ = std::make_shared<SubscriberPool>(limits.app_subscriptions);
  publishers_ = std::make_shared<WatchedPublishers>(limits.publishers);
  AdminServer::Options options;
  options.pending_max = limits.pending_connections;
  options.admin_subscribers = admin_subscribers_;
  options.app_subscribers = app_subscribers_;
  options.publishers = publishers_;
  options.app_streams = &app_streams_;
  options.app_triggers = config_.admin.app_triggers;
  options.real_values = values;
  options.view_socket = std::move(view_);
  options.app_socket = std::move(app_);
  options.monitor_listener = monitor_listener_;
  options.monitor_hosts = monitor_hosts_;
  if (monitor_tls_) options.monitor_tls = [this] { return monitor_tls_->context(); };
  options.service_discovery = config_.http.service_discovery;
  auto api = std::make_unique<AdminServer>(std::move(options), std::move(admin_), backend, events);
  monitor_listener_ = -1;  // not earlier, because the constructor throws at the thread limit
  return api;
}

void ServerSockets::AddNotes(std::vector<HealthNote>* notes) {
  if (monitor_tls_) monitor_tls_->AddNotes(notes);
  app_streams_.AddNotes(notes);
  admin_subscribers_->AddNotes("admin", notes);
  app_subscribers_->AddNotes("application", notes);
  publishers_->AddNotes(notes);
  // The kernel keeps the path of a bound socket in memory, so this does not wait for a disk.
  for (const auto& [path, code] : extra_sockets_) {
    if (access(path.c_str(), F_OK) == 0 || errno != ENOENT) continue;
    notes->push_back(findings::kSocketDeleted.WithCode(code).Note(path));
  }
}

std::optional<int64_t> ServerSockets::HttpsExpiry() const {
  if (!monitor_tls_) return std::nullopt;
  return monitor_tls_->dates().not_after_unix_s;
}

void ServerSockets::RefreshTls(DaemonLog& log, bool is_requested) {
  if (monitor_tls_) monitor_tls_->Refresh(SteadyNow(), log, is_requested);
}

void ServerSockets::RestoreGroups(DaemonLog& log) const {
  for (const SocketGroup& files : groups_) {
    const absl::Status status = RestoreGroup(files);
    if (!status.ok()) log.Write(FailureRecord("socket_group_not_restored", status));
  }
}

}  // namespace sotto
