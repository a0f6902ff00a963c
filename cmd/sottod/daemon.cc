#include "cmd/sottod/daemon.h"

#include <malloc.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/agent/agent.h"
#include "cmd/agent/agent_admin.h"
#include "cmd/agent/diagnostics/finding_list.h"
#include "cmd/agent/events/event_feed.h"
#include "cmd/agent/findings/daemon.h"
#include "cmd/agent/groups/member_rule_option.h"
#include "cmd/config/http_bind.h"
#include "cmd/http/host_names.h"
#include "cmd/http/http_listener.h"
#include "cmd/sottod/admin/admin_server.h"
#include "cmd/sottod/admin/client_limits.h"
#include "cmd/sottod/admin/health.h"
#include "cmd/sottod/consul/server.h"
#include "cmd/sottod/dns/server.h"
#include "cmd/sottod/dns/zone_source.h"
#include "cmd/sottod/end_guard.h"
#include "cmd/sottod/event_output.h"
#include "cmd/sottod/node_backend.h"
#include "cmd/sottod/process.h"
#include "cmd/sottod/services/check_address.h"
#include "cmd/sottod/services/service_events.h"
#include "cmd/sottod/services/service_registry.h"
#include "cmd/sottod/services/state_access.h"
#include "cmd/sottod/services/state_sync_watch.h"
#include "cmd/sottod/start_guard.h"
#include "cmd/version.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"

namespace sotto {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;

constexpr std::chrono::seconds kLeaveTimeout{5};
// How long subscribers get to acknowledge the accepted topic messages. Publishing clients wait 30 s
// for a restart. A leave flushes again, and must fit into the 10 s that `docker stop` allows.
constexpr std::chrono::seconds kRestartFlushTimeout{15};
constexpr std::chrono::seconds kLeaveFlushTimeout{3};
constexpr std::chrono::seconds kTickInterval{5};
constexpr std::chrono::seconds kAnswerGrace{1};
// For the end, once the goodbye is said: programs get 2 s to end.
constexpr std::chrono::seconds kEndLimit{5};
// A far database adds to that limit: the running steps finish, and the node deletes its address.
// The sum stays below the 20 s that `sotto` waits for a stop.
constexpr int kEndDatabaseTrips = 20;
constexpr std::chrono::milliseconds kEndDatabaseTimeMax{12'000};
// Ends the process in order and without a goodbye: the others see a restart, not one who left.
constexpr int kRestartSignal = SIGUSR1;

LogRecord FailureRecord(std::string event, const absl::Status& status) {
  std::string code = ErrorCode(status);
  if (code.empty()) code = codes::kInternal;
  return {LogLevel::kError,
          std::move(event),
          {{"code", std::move(code)}, {"message", std::string(status.message())}}};
}

std::string JoinEndpoints(const std::vector<Endpoint>& endpoints) {
  return absl::StrJoin(endpoints, ",", [](std::string* out, const Endpoint& endpoint) {
    out->append(ToString(endpoint));
  });
}

std::vector<std::string> AcceptedHostNames(const Config& config) {
  std::vector<std::string> names =
      NamesOfThisHost({config.node.name}, DomainsOf(config.gossip.join));
  names.insert(names.end(), config.http.hosts.begin(), config.http.hosts.end());
  return names;
}

// With the door for monitoring open, where there is one.
absl::StatusOr<AdminServer::Options> ServingOptions(const Config& config) {
  AdminServer::Options options;
  options.real_values = RealValuesOf(config);
  options.app_triggers = config.admin.app_triggers;
  if (config.http.bind.empty()) return options;
  SOTTO_ASSIGN_OR_RETURN(const Endpoint endpoint, ParseHttpBind(config.http.bind));
  const absl::StatusOr<int> listener = OpenDualStackListener(endpoint);
  if (!listener.ok()) return WithContext(listener.status(), "http.bind");
  options.monitor_listener = *listener;
  options.service_discovery = config.http.service_discovery;
  options.monitor_hosts = AcceptedHostNames(config);
  return options;
}

void SetClientLimits(bool has_consul, AdminServer::Options* serving) {
  size_t descriptors = RaiseOpenFilesLimit();
  if (has_consul) descriptors -= consul::DefaultWaitingMax();
  const ClientLimits limits = ClientLimitsFor(descriptors, serving->app_socket != nullptr);
  serving->pending_max = limits.pending_connections;
  serving->admin_subscribers = std::make_shared<SubscriberPool>(limits.admin_subscriptions);
  serving->app_subscribers = std::make_shared<SubscriberPool>(limits.app_subscriptions);
}

// Returns null if dns.bind is not set, or if this host does not have the address yet.
absl::StatusOr<std::unique_ptr<dns::Server>> OpenDns(const Config::Dns& config) {
  if (config.bind.empty()) return std::unique_ptr<dns::Server>();
  SOTTO_ASSIGN_OR_RETURN(const Endpoint endpoint, ParseHttpBind(config.bind));
  absl::StatusOr<std::unique_ptr<dns::Server>> server = dns::Server::Open(endpoint);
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

// Topic queues can grow to 128 MiB, and glibc keeps that memory after they have emptied.
void ReleaseFreeMemory() {
#ifdef __GLIBC__
  malloc_trim(0);
#endif
}

class Daemon {
 public:
  Daemon(const ConfigSources& sources, const ConfigResult& loaded, DaemonLog* log, EndGuard* guard,
         SelfRestart* restart)
      : sources_(sources),
        loaded_(loaded),
        log_(log),
        guard_(guard),
        restart_(restart),
        signals_(io_),
        tick_(io_) {}

  // The signals are taken first: one that comes during the start is not lost.
  absl::Status Start(bool secrets_locked, bool accept_rollback);
  DaemonExit Run();

 private:
  void WaitForSignal();
  void OnSignal(int signal);
  void BeginReload();
  void BeginLeave();
  void EndForRestart();
  absl::Status FlushTopics(std::chrono::seconds timeout);
  void FeedWatchdog(std::chrono::microseconds interval);
  void KeepSocketsReachable(const AdminSocket& admin, const AdminServer::Options& serving);
  void RestoreSocketGroups() const;
  void WaitForTick();
  void Tick();
  void FollowAddress();
  AgentOptions OptionsOfAgent();
  void BeginServices();
  void StartDns();
  void RetryDns();
  void StartConsul(int listener);
  void RetryConsul();
  void LogNotStarted(const std::string& section, const std::string& bind,
                     const absl::Status& status);
  void LogStarted(const std::string& section, const std::string& bind);
  void AddBindNotes(std::vector<HealthNote>* notes);
  std::vector<HealthNote> StartNotes(const std::string& group_note, bool secrets_locked);
  std::shared_ptr<AdminSocket> OpenExtraSocket(const std::string& path, const std::string& group,
                                               const char* setting, const char* code);
  void LogReady();
  [[noreturn]] void EndDuringStart(const AdminSocket& socket);
  [[noreturn]] void EndAtOnce();

  const ConfigSources sources_;
  const ConfigResult loaded_;
  DaemonLog* const log_;
  EndGuard* const guard_;
  SelfRestart* const restart_;
  asio::io_context io_{1};
  asio::signal_set signals_;
  asio::steady_timer tick_;
  asio::steady_timer watchdog_{io_};
  std::vector<SocketGroup> socket_groups_;                          // constant after the start
  std::vector<std::pair<std::string, const char*>> extra_sockets_;  // path and health code
  bool leaving_ = false;
  bool restarting_ = false;
  std::string health_ = "healthy";
  std::string manager_status_;            // as the service manager was last told
  std::vector<HealthNote> socket_notes_;  // of OpenExtraSocket
  std::atomic<bool> is_update_queued_{false};
  std::atomic<bool> has_urgent_event_{false};

  // Destroyed from the last to the first.
  EventOutput output_{loaded_.config, log_};
  StateSyncWatch state_syncs_;
  StreamQuota app_streams_;
  std::unique_ptr<Agent> agent_;
  std::unique_ptr<ServiceRegistry> services_;
  std::unique_ptr<Node::Subscription> service_events_;
  std::unique_ptr<StoredTags> stored_tags_;
  std::vector<Tag> first_tags_;
  std::unique_ptr<dns::Server> dns_;        // null if dns.bind is not set, or not bound yet
  std::unique_ptr<consul::Server> consul_;  // likewise for consul.bind
  std::unique_ptr<Node::Subscription> consul_watch_;
  std::mutex bind_errors_mutex_;
  std::map<std::string, HealthNote> bind_errors_;  // by section, as last logged
  std::unique_ptr<NodeBackend> backend_;
  std::unique_ptr<AdminServer> server_;
  std::thread leaver_;
  std::thread reloader_;
  std::atomic<bool> reload_wanted_{false};
  std::atomic<bool> reloading_{false};
};

absl::Status Daemon::Start(bool secrets_locked, bool accept_rollback) {
  error_code ignored;
  for (const int signal : {SIGTERM, SIGINT, SIGHUP, kRestartSignal}) signals_.add(signal, ignored);

  const Config& config = loaded_.config;
  // Before anything is told to the cluster: a second daemon with these settings ends here.
  absl::StatusOr<std::unique_ptr<AdminSocket>> socket =
      AdminSocket::Open(config.admin.socket, config.admin.group);
  if (!socket.ok()) return socket.status();
  SOTTO_ASSIGN_OR_RETURN(AdminServer::Options serving, ServingOptions(config));
  SOTTO_ASSIGN_OR_RETURN(dns_, OpenDns(config.dns));
  SOTTO_ASSIGN_OR_RETURN(const int consul_listener, OpenConsul(config.consul));
  const Config::Admin& admin = config.admin;
  serving.view_socket = OpenExtraSocket(admin.view_socket, admin.view_group, "admin.view_socket",
                                        codes::kViewSocketClosed);
  serving.app_socket = OpenExtraSocket(
      admin.app_socket.empty() ? AppSocketOfService(admin.app_group) : admin.app_socket,
      admin.app_group, "admin.app_socket", codes::kAppSocketClosed);
  serving.app_streams = &app_streams_;
  SetClientLimits(/*has_consul=*/consul_listener >= 0, &serving);
  KeepSocketsReachable(**socket, serving);
  {
    const StartGuard guard({SIGTERM, SIGINT, kRestartSignal}, [&] { EndDuringStart(**socket); });
    const AgentHost host{&io_, accept_rollback, std::getenv(MemberRuleOption::kVariable)};
    SOTTO_ASSIGN_OR_RETURN(agent_, Agent::Start(OptionsOfAgent(), host));
  }
  BeginServices();
  StartDns();
  if (consul_listener >= 0) StartConsul(consul_listener);
  NodeBackend::Hooks hooks;
  hooks.on_left = [this] { asio::post(io_, [this] { io_.stop(); }); };
  hooks.add_notes = [this, operators = serving.admin_subscribers,
                     apps = serving.app_subscribers](std::vector<HealthNote>* notes) {
    app_streams_.AddNotes(notes);
    operators->AddNotes("admin", notes);
    apps->AddNotes("application", notes);
    AddBindNotes(notes);
    // The kernel keeps the path of a bound socket in memory, so this does not wait for a disk.
    for (const auto& [path, code] : extra_sockets_) {
      if (access(path.c_str(), F_OK) == 0 || errno != ENOENT) continue;
      notes->push_back(findings::kSocketDeleted.WithCode(code).Note(path));
    }
  };
  hooks.before_reload = [this] { RestoreSocketGroups(); };
  backend_ = std::make_unique<NodeBackend>(agent_.get(), &output_.handlers(), services_.get(),
                                           &state_syncs_, log_, sources_, loaded_,
                                           StartNotes((*socket)->group_note(), secrets_locked),
                                           std::move(hooks), stored_tags_.get(), first_tags_);
  server_ = std::make_unique<AdminServer>(std::move(serving), *std::move(socket), backend_.get(),
                                          &output_.history());
  LogReady();
  return absl::OkStatus();
}

// Null if `path` is empty or unusable. Trouble with this socket must not keep the node down.
std::shared_ptr<AdminSocket> Daemon::OpenExtraSocket(const std::string& path,
                                                     const std::string& group, const char* setting,
                                                     const char* code) {
  if (path.empty()) return nullptr;
  const auto note = [&](const std::string& text) {
    socket_notes_.push_back(findings::kSocketUnusable.WithCode(code).Note(setting, text));
  };
  // A directory can be opened to only one group.
  const Config::Admin& admin = loaded_.config.admin;
  const auto shares_with = [&](const std::string& other, const std::string& other_group) {
    return !other.empty() && FolderOf(other) == FolderOf(path) && other_group != group;
  };
  const bool shares_with_admin = shares_with(admin.socket, admin.group);
  if (shares_with_admin || shares_with(admin.view_socket, admin.view_group)) {
    socket_notes_.push_back(findings::kSocketSharesDirectory.WithCode(code).Note(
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

void Daemon::KeepSocketsReachable(const AdminSocket& admin, const AdminServer::Options& serving) {
  const AdminSocket* const sockets[] = {&admin, serving.view_socket.get(),
                                        serving.app_socket.get()};
  for (const AdminSocket* socket : sockets) {
    if (socket == nullptr) continue;
    if (auto files = socket->group_files()) socket_groups_.push_back(*std::move(files));
  }
  const std::string failure = LinkServiceSocket(admin.path());
  if (failure.empty()) return;
  log_->Write({LogLevel::kWarn,
               "socket_not_linked",
               {{"message", failure + ". `systemctl reload sottod` will fail"}}});
}

void Daemon::RestoreSocketGroups() const {
  for (const SocketGroup& files : socket_groups_) {
    const absl::Status status = RestoreGroup(files);
    if (!status.ok()) log_->Write(FailureRecord("socket_group_not_restored", status));
  }
}

AgentOptions Daemon::OptionsOfAgent() {
  AgentOptions options;
  static_cast<AgentConfig&>(options) = loaded_.config;
  options.never_stale = loaded_.config.catalog.never_stale;
  options.log = [this](const LogRecord& record) {
    output_.OnRecord(record);
    state_syncs_.OnRecord(record, StateSyncWatch::Clock::now());
    log_->Write(record);
  };
  options.configure_node = [this, log = options.log](NodeOptions& node) {
    node.software = BuildVersion();
    output_.LoadHandled(loaded_.config.node.state_dir);  // the directory is locked now
    services_ = std::make_unique<ServiceRegistry>(loaded_.config.node.state_dir,
                                                  loaded_.config.services, log);
    node.services = services_->FirstOffers(node.state);
    stored_tags_ = std::make_unique<StoredTags>(loaded_.config.node.state_dir,
                                                restart_->configured_tags(), log);
    if (!restart_->has_inherited_tags()) node.tags = stored_tags_->TagsAtStart();
    first_tags_ = node.tags;
    output_.handlers().SetTags(node.tags);
  };
  options.on_event = [this](Agent& agent, const Event& event, const NodeView& view) {
    output_.OnEvent(agent, event, view);
    if (IsUrgent(event)) has_urgent_event_ = true;
    // Each update reads all members, so a burst of events shares one.
    if (is_update_queued_.exchange(true)) return;
    asio::post(io_, [this] {
      is_update_queued_ = false;
      if (consul_ != nullptr) consul_->Wake();
      if (has_urgent_event_.exchange(false)) Tick();
    });
  };
  options.on_user_event = [this](Agent&, const UserEvent& event) { output_.OnUserEvent(event); };
  options.on_query = std::bind_front(&EventOutput::OnQuery, &output_);
  return options;
}

void Daemon::BeginServices() {
  Node* const node = &agent_->node();
  const std::shared_ptr<const NodeView> view = node->View();
  const auto publish = [node](const StateUpdate& update) {
    const absl::Status status = node->UpdateState(update).status();
    // During the leave, the registry still stores a change, such as a drain, for the next start.
    return ErrorCode(status) == codes::kNodeNotReady ? absl::OkStatus() : status;
  };
  services_->Begin(publish, DefaultCheckAddress(view->advertised, view->bound),
                   loaded_.config.catalog.check_networks);
  service_events_ = node->WatchState(RecordServiceEvents(output_.history()));
}

void Daemon::StartDns() {
  if (dns_ == nullptr) return;
  const Config& config = loaded_.config;
  // A state that is not ready makes DNS answer SERVFAIL.
  const auto state = [this, access = StateAccessOf(*agent_)] {
    return access().ok() ? StateForDiscovery(agent_->node())
                         : std::make_shared<const ClusterState>();
  };
  const auto view = [node = &agent_->node()] { return node->View(); };
  dns_->Start(dns::Responder(config.dns.domain, dns::FollowState(state, config.node.name, view),
                             {.ttl_s = static_cast<uint32_t>(config.dns.ttl.millis() / 1000),
                              .addresses_max = static_cast<size_t>(config.dns.addresses_max),
                              .datacenter = absl::AsciiStrToLower(config.consul.datacenter)}));
}

// An address such as a container bridge's can appear after the start.
void Daemon::RetryDns() {
  const Config::Dns& config = loaded_.config.dns;
  if (dns_ != nullptr || config.bind.empty()) return;
  auto server = OpenDns(config);
  if (server.ok() && *server != nullptr) {
    dns_ = *std::move(server);
    StartDns();
    LogStarted("dns", config.bind);
    return;
  }
  LogNotStarted("dns", config.bind, server.status());
}

void Daemon::StartConsul(int listener) {
  const Config& config = loaded_.config;
  Node* const node = &agent_->node();
  consul_ = std::make_unique<consul::Server>(
      listener,
      consul::ServerOptions{.identity = {config.node.name, config.consul.datacenter},
                            .hosts = AcceptedHostNames(config),
                            .first_index = static_cast<uint64_t>(UnixMillis()) * 1000},
      [node, access = StateAccessOf(*agent_)] {
        return consul::Snapshot{access(), StateForDiscovery(*node), node->View()};
      });
  consul_watch_ = node->WatchState([this](const ClusterStateRef&) { consul_->Wake(); });
}

void Daemon::RetryConsul() {
  const Config::Consul& config = loaded_.config.consul;
  if (consul_ != nullptr || config.bind.empty()) return;
  const absl::StatusOr<int> listener = OpenConsul(config);
  if (listener.value_or(-1) < 0) return LogNotStarted("consul", config.bind, listener.status());
  StartConsul(*listener);
  LogStarted("consul", config.bind);
}

// `status` is OK if the only obstacle is that this host does not have the address.
void Daemon::LogNotStarted(const std::string& section, const std::string& bind,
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

void Daemon::LogStarted(const std::string& section, const std::string& bind) {
  log_->Write({LogLevel::kInfo, section + "_started", {{section, bind}}});
  const std::lock_guard lock(bind_errors_mutex_);
  bind_errors_.erase(section);
}

void Daemon::AddBindNotes(std::vector<HealthNote>* notes) {
  const std::lock_guard lock(bind_errors_mutex_);
  for (const auto& [section, note] : bind_errors_) notes->push_back(note);
}

// What is odd about this start; told in the log, too.
std::vector<HealthNote> Daemon::StartNotes(const std::string& group_note, bool secrets_locked) {
  std::vector<HealthNote> notes = CheckAdvertised(loaded_.config, *agent_->node().View());
  if (!group_note.empty()) {
    notes.push_back(findings::kAdminGroupShutOut.Note(group_note));
  }
  notes.insert(notes.end(), socket_notes_.begin(), socket_notes_.end());
  if (!secrets_locked) {
    notes.push_back(findings::kNoSecureHeap.Note());
  }
  for (const HealthNote& note : notes) {
    log_->Write({LogLevel::kWarn, "start_note", {{"code", note.code}, {"message", note.text}}});
  }
  return notes;
}

void Daemon::LogReady() {
  const std::shared_ptr<const NodeView> view = agent_->node().View();
  const Config& config = loaded_.config;
  LogRecord record{LogLevel::kInfo,
                   "ready",
                   {{"cluster", config.node.cluster},
                    {"node", config.node.name},
                    {"bound", JoinEndpoints(view->bound)},
                    {"advertised", JoinEndpoints(view->advertised)},
                    {"cipher", std::string(ToString(view->algorithm))},
                    {"key", ToString(view->sealing_key)},
                    {"boot", absl::StrCat(agent_->admin().boot_number())},
                    {"admin", config.admin.socket}}};
  if (!config.http.bind.empty()) record.fields.emplace_back("http", config.http.bind);
  if (dns_ != nullptr) record.fields.emplace_back("dns", config.dns.bind);
  if (consul_ != nullptr) record.fields.emplace_back("consul", config.consul.bind);
  record.fields.emplace_back("version", BuildVersion());
  log_->Write(record);
  NotifyReady();
}

DaemonExit Daemon::Run() {
  WaitForSignal();
  if (const auto timeout = WatchdogTimeout()) FeedWatchdog(*timeout / 6);
  // After the agent's first tick, which is already waiting on this loop.
  asio::post(io_, [this] {
    Tick();
    WaitForTick();
  });
  io_.run();

  const DaemonExit exit = restart_->is_prepared() ? kExitTryAgain : kExitOk;
  if (!restart_->is_prepared()) NotifyStopping();
  const auto database_time = agent_->admin().DatabaseRoundTrip() * kEndDatabaseTrips;
  guard_->Arm(kEndLimit + std::min(database_time, kEndDatabaseTimeMax), exit);
  // From here on a second SIGTERM ends the process by itself, and the others mean nothing.
  error_code ignored;
  signals_.clear(ignored);
  for (const int signal : {SIGHUP, kRestartSignal}) std::signal(signal, SIG_IGN);
  const bool all_done = server_->Stop(kAnswerGrace);
  if (leaver_.joinable()) leaver_.join();
  if (reloader_.joinable()) reloader_.join();
  services_->Stop(/*for_restart=*/restarting_);
  // Who has said goodbye is not to be looked for here.
  agent_->admin().StopDiscovery(/*remove=*/!restarting_);
  // Before the node goes, whose queries they answer.
  output_.handlers().Replace({});
  output_.Flush();
  log_->Write({LogLevel::kInfo, "stopped", {{"node", loaded_.config.node.name}}});
  log_->Finish();
  // A command that still waits for its timeout holds a pool thread; the process does not wait for
  // it.
  if (!all_done && restart_->is_prepared()) restart_->Exec();
  if (!all_done) std::_Exit(exit);
  return exit;
}

void Daemon::WaitForSignal() {
  signals_.async_wait([this](error_code error, int signal) {
    if (error) return;
    OnSignal(signal);
    WaitForSignal();
  });
}

void Daemon::OnSignal(int signal) {
  if (signal == SIGHUP) {
    if (!leaving_) BeginReload();
  } else if (leaving_) {
    if (!restarting_ || signal != kRestartSignal) EndAtOnce();
  } else if (signal == kRestartSignal) {
    EndForRestart();
  } else {
    BeginLeave();
  }
}

// Off this thread, which has to hear the next signal. One reload at a time; a signal during one
// asks for another, because the file may have changed since.
void Daemon::BeginReload() {
  reload_wanted_ = true;
  if (reloading_.exchange(true)) return;
  if (reloader_.joinable()) reloader_.join();  // it is at its end
  reloader_ = std::thread([this] {
    do {
      while (reload_wanted_.exchange(false)) {
        const auto outcome = backend_->Reload();
        static_cast<void>(outcome);  // logged by the backend
      }
      reloading_ = false;
      // A signal between the two lines above has found a reload under way.
    } while (reload_wanted_ && !reloading_.exchange(true));
  });
}

// The admin API keeps running meanwhile, so that lock holders can renew.
absl::Status Daemon::FlushTopics(std::chrono::seconds timeout) {
  server_->RefusePublishers();
  return agent_->node().topics().Flush(timeout);
}

void Daemon::EndForRestart() {
  leaving_ = restarting_ = true;
  guard_->Arm(kRestartFlushTimeout + VipMonitor::kHandoverTimeout + kEndLimit,
              restart_->is_prepared() ? kExitTryAgain : kExitFailed);
  const auto end = [this] {
    agent_->admin().PrepareRestart();
    log_->Write({LogLevel::kInfo, "ending_for_restart", {{"node", loaded_.config.node.name}}});
    io_.stop();
  };
  const bool hands_over = backend_->state()->vips->TakesPartInHandover();
  if (!hands_over && FlushTopics({}).ok()) return end();
  leaver_ = std::thread([this, end, hands_over] {
    const absl::Status status = FlushTopics(kRestartFlushTimeout);
    if (absl::IsDeadlineExceeded(status)) {
      log_->Write(
          {LogLevel::kWarn, "topics_not_flushed", {{"message", std::string(status.message())}}});
    }
    if (hands_over) backend_->state()->vips->AwaitHandover(/*for_restart=*/true);
    asio::post(io_, end);
  });
}

void Daemon::BeginLeave() {
  leaving_ = true;
  guard_->Arm(VipMonitor::kHandoverTimeout + kLeaveFlushTimeout + kLeaveTimeout + kEndLimit,
              kExitFailed);
  NotifyStopping();
  log_->Write({LogLevel::kInfo, "leaving", {{"node", loaded_.config.node.name}}});
  leaver_ = std::thread([this] {
    backend_->state()->vips->AwaitHandover(/*for_restart=*/false);
    FlushTopics(kLeaveFlushTimeout).IgnoreError();
    const absl::Status status = agent_->Leave(kLeaveTimeout);
    if (!status.ok()) {
      log_->Write({LogLevel::kWarn, "leave_unheard", {{"message", std::string(status.message())}}});
    }
    asio::post(io_, [this] { io_.stop(); });
  });
}

// On the guard's thread, while the start hangs: nothing that it has made can be taken down.
void Daemon::EndDuringStart(const AdminSocket& socket) {
  log_->Write({LogLevel::kInfo,
               "stopped",
               {{"node", loaded_.config.node.name},
                {"message", "sottod received a stop signal during startup"}}});
  log_->Finish();
  unlink(socket.path().c_str());
  std::_Exit(kExitOk);
}

void Daemon::EndAtOnce() {
  log_->Write({LogLevel::kWarn, "ended_at_once", {{"node", loaded_.config.node.name}}});
  server_->Stop(std::chrono::milliseconds(0));
  log_->Finish();
  std::_Exit(kExitFailed);
}

// The service manager hears nothing while this thread or the protocol loop is stuck.
void Daemon::FeedWatchdog(std::chrono::microseconds interval) {
  const auto patience = std::min<std::chrono::microseconds>(interval, kTickInterval);
  if (agent_->node().IsResponsive(std::chrono::ceil<std::chrono::milliseconds>(patience))) {
    NotifyAlive();
  }
  watchdog_.expires_after(interval);
  watchdog_.async_wait([this, interval](error_code error) {
    if (!error) FeedWatchdog(interval);
  });
}

void Daemon::WaitForTick() {
  tick_.expires_after(kTickInterval);
  tick_.async_wait([this](error_code error) {
    if (error) return;
    FollowAddress();
    ReleaseFreeMemory();
    Tick();
    WaitForTick();
  });
}

void Daemon::FollowAddress() {
  const Standing standing = agent_->node().View()->standing;
  if (leaving_ || standing.leaving || standing.left) return;
  if (!restart_->IsDue([this](const LogRecord& record) { log_->Write(record); })) return;
  restart_->Prepare(backend_->Tags());
  EndForRestart();
}

// Every few seconds: counts held back by the log, the service manager's status line, and a word
// when health has changed.
void Daemon::Tick() {
  log_->Tick();
  RestoreSocketGroups();
  output_.Flush();
  services_->Tick();
  RetryDns();
  RetryConsul();
  const DaemonSnapshot snapshot = backend_->Snapshot();
  const std::vector<HealthNote> notes = FindHealthNotes(snapshot);
  agent_->admin().ReportFindings(ListFindings(snapshot, notes));
  const std::string health(OverallHealth(notes));
  size_t alive = 0;
  for (const MemberInfo& member : snapshot.view->members) {
    alive += member.state == MemberState::kAlive ? 1 : 0;
  }
  // Only news: telling takes a thread, which a daemon at rest has not.
  const std::string status =
      absl::StrCat(alive, " alive, key ", ToString(snapshot.view->sealing_key), ", ", health);
  if (std::exchange(manager_status_, status) != status) NotifyStatus(status);
  if (health == health_) return;
  health_ = health;
  LogRecord record{health == "healthy" ? LogLevel::kInfo : LogLevel::kWarn,
                   "health_changed",
                   {{"health", health}}};
  if (!notes.empty() && notes.front().level != NoteLevel::kNote) {
    record.fields.emplace_back("code", notes.front().code);
    record.fields.emplace_back("message", notes.front().text);
  }
  log_->Write(record);
}

}  // namespace

DaemonExit RunDaemon(const ConfigSources& sources, const ConfigResult& loaded, DaemonLog* log,
                     bool secrets_locked, bool accept_rollback, SelfRestart* restart) {
  EndGuard guard([log, restart] {
    log->Write({LogLevel::kWarn,
                "end_hung",
                {{"message", "the shutdown did not finish in time; sottod exits anyway"}}});
    log->Flush();
    if (restart->is_prepared()) restart->Exec();
  });
  Daemon daemon(sources, loaded, log, &guard, restart);
  if (const absl::Status status = daemon.Start(secrets_locked, accept_rollback); !status.ok()) {
    LogRecord record = FailureRecord("start_failed", status);
    const auto& node = loaded.config.node;
    const auto stored = NodeState::Read(node.state_dir, node.cluster, node.name);
    const DaemonExit code = ExitCodeOf(status, stored.ok() && stored->boot_number > 0);
    record.fields.emplace_back("exit", absl::StrCat(static_cast<int>(code)));
    log->Write(record);
    log->Finish();
    return code;
  }
  return daemon.Run();
}

}  // namespace sotto
