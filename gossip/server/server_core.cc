#include "gossip/server/server_core.h"

#include <boost/asio/post.hpp>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gossip/agent/agent_admin.h"
#include "gossip/agent/diagnostics/finding_list.h"
#include "gossip/agent/events/event_feed.h"
#include "gossip/agent/findings/services.h"
#include "gossip/base/socket_address.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/thread_name.h"
#include "gossip/bus/client_topics.h"
#include "gossip/network/system_limits.h"
#include "gossip/node/leave_status.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/view_changes.h"
#include "gossip/server/admin/health.h"
#include "gossip/server/admin/metrics.h"
#include "gossip/server/program/version.h"
#include "gossip/server/services/check_address.h"
#include "gossip/server/services/service_events.h"
#include "gossip/server/start_checks.h"
#include "sotto/coded_error.h"
#include "store/files/node_state.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

void LogUnflushedTopics(const absl::Status& flushed, DaemonLog& log) {
  if (!absl::IsDeadlineExceeded(flushed)) return;
  log.Write({LogLevel::kWarn, "topics_not_flushed", {{"message", std::string(flushed.message())}}});
}

}  // namespace

ServerCore::ServerCore(ServerOptions options, ServerHost host)
    : options_(std::move(options)), host_(std::move(host)) {}

ServerCore::~ServerCore() {
  if (loop_thread_.joinable()) {
    io_.stop();
    loop_thread_.join();
    api_->RefuseCommands();
    admin().CancelCommands();
    StopApi(kAnswerGrace);
    api_.reset();  // joins the command threads
    const Standing standing = agent_->node().View()->standing;
    Finish(/*for_restart=*/!standing.leaving && !standing.left);
  }
  output_.handlers().Stop();  // a failed start may have run a handler that uses the node
}

absl::Status ServerCore::Start() {
  if (options_.handle_signals) stop_wait_.CatchSignals();
  absl::Status status = CatchSystemLimits([this] { return StartParts(); });
  if (status.ok() || service_events_ == nullptr) return status;
  // These parts use the agent from their own threads.
  process_.OnStartFailed();
  admin().CancelCommands();
  api_.reset();
  services_->Stop(/*for_restart=*/true);
  return status;
}

absl::Status ServerCore::StartParts() {
  SOTTO_RETURN_IF_ERROR(StartAgent());
  BeginServices();
  process_.AfterAgentStart(*agent_);
  StartApi();
  if (own_io_) {
    loop_thread_ = std::thread([this] {
      NameThread("sotto-server");
      io_.run();  // the agent's timer keeps it running
    });
  }
  LogReady();
  output_.handlers().HoldUserEvents(false);
  // After the agent's first tick, which is already waiting on this loop.
  boost::asio::post(io_, [this] {
    Tick();
    WaitForTick();
  });
  return absl::OkStatus();
}

absl::Status ServerCore::StartAgent() {
  // Without the mark, the CLI would signal the process that listens on the admin socket. The
  // directory may not exist yet, so only the last attempt must succeed.
  const bool is_embedded = host_.process == nullptr;
  const StateDirectory directory(config_.node.state_dir);
  const auto mark_if_unused = [&] {
    if (is_embedded && !NodeState::IsInUse(config_.node.state_dir)) {
      directory.SetEmbedded(true).IgnoreError();
    }
  };
  mark_if_unused();
  // A second server with these settings fails here, before it contacts the cluster.
  SOTTO_RETURN_IF_ERROR(sockets_.Open());
  SOTTO_RETURN_IF_ERROR(process_.BeforeAgentStart());
  AgentOptions options = OptionsOfAgent();
  const AgentHost host{
      .io = &io_,
      .accept_rollback = options_.accept_rollback,
      .member_allow = host_.member_allow,
      .keeps_events_for_watch = is_embedded && !options_.on_user_event,
      .finish_node_options = std::bind_front(&ServerCore::FinishNodeOptions, this, options.log),
      .on_holder_change = std::bind_front(&EventOutput::OnHolderChange, &output_),
      .on_cluster_change = std::bind_front(&EventOutput::OnClusterChange, &output_)};
  auto agent = AgentInternals::Start(std::move(options), host);
  if (!agent.ok()) mark_if_unused();  // a failed start can create the directory
  SOTTO_ASSIGN_OR_RETURN(agent_, std::move(agent));
  absl::Status marked = directory.SetEmbedded(is_embedded);
  if (is_embedded || marked.ok()) return marked;
  log_->Write(FailureRecord("embedded_mark_not_removed", marked));
  return absl::OkStatus();
}

AgentOptions ServerCore::OptionsOfAgent() {
  AgentOptions options;
  static_cast<AgentConfig&>(options) = config_;
  options.never_stale = config_.catalog.never_stale;
  options.log = [this](const LogRecord& record) { log_->Write(record); };
  options.configure_node = [this](NodeOptions& node) {
    node.software = BuildVersion();
    node.tags.clear();
    if (options_.configure_node) options_.configure_node(node);
  };
  options.on_event = [this](Agent& agent, const Event& event, const NodeView& view) {
    output_.OnEvent(agent, event, view);
    QueueUpdate(event);
    if (options_.on_event) options_.on_event(agent, event, view);
  };
  options.on_user_event = [this](Agent& agent, const UserEvent& event) {
    output_.OnUserEvent(event);
    if (options_.on_user_event) options_.on_user_event(agent, event);
  };
  options.on_query = [this](Agent& agent, const ReceivedQuery& query) {
    output_.OnQuery(agent, query, ProgramAnswers(agent));
    if (options_.on_query) options_.on_query(agent, query);
  };
  return options;
}

// The agent's own subscription is one of the node's query handlers.
bool ServerCore::ProgramAnswers(Agent& agent) const {
  return options_.on_query || NodeInternals(agent.node()).CountQueryHandlers() > 1;
}

void ServerCore::FinishNodeOptions(const LogSink& log, InternalNodeOptions& node) {
  ConfigureServices(node, log);
  ConfigureTags(node, log);
  output_.LoadHandlers(config_, node);  // the directory is locked now
  node.on_sync = [this](const SyncReport& report) {
    state_syncs_.OnSync(report, StateSyncWatch::Clock::now());
  };
}

// Adds the operator's tags to the program's.
void ServerCore::ConfigureTags(InternalNodeOptions& node, const LogSink& log) {
  const std::vector<Tag>& loaded = config_.node.tags;
  stored_tags_ = std::make_unique<StoredTags>(config_.node.state_dir,
                                              host_.configured_tags.value_or(loaded), log);
  tags_ = std::make_unique<MergedTags>(
      host_.configured_tags ? loaded : stored_tags_->TagsAtStart(), node.tags,
      std::bind_front(&HandlerRunner::SetTags, &output_.handlers()));
  node.tags = tags_->All();
  node.merge_tags = std::bind_front(&MergedTags::SetByProgram, tags_.get());
}

// Adds the operator's instances and drains to the program's instances.
void ServerCore::ConfigureServices(InternalNodeOptions& node, const LogSink& log) {
  services_ = std::make_unique<ServiceRegistry>(config_.node.state_dir, config_.services, log);
  if (!ApplyStateUpdate({}, {.offer = node.services}).ok()) return;  // Node::Start reports it
  for (const Service& service : node.services) {
    // A taken id must not fail the start, because the operator needs the API to remove it.
    const absl::Status status = services_->UpdateFromProgram(
        {.offer = {service}}, [](const StateUpdate&) { return absl::OkStatus(); });
    if (status.ok()) continue;
    const std::string& id = service.id.empty() ? service.name : service.id;
    start_notes_.push_back(findings::kServiceNotPublished.Note(id, status.message()));
  }
  node.services = services_->FirstOffers(node.state);
  node.merge_services = [this](Node& running, const StateUpdate& update) {
    absl::StatusOr<uint64_t> version;
    const absl::Status status =
        services_->UpdateFromProgram(update, [&](const StateUpdate& merged) {
          version = NodeInternals(running).ApplyState(merged);
          return version.status();
        });
    return status.ok() ? version : status;
  };
}

// Each update reads all members, so a burst of events shares one.
void ServerCore::QueueUpdate(const Event& event) {
  if (IsUrgent(event)) has_urgent_event_ = true;
  if (is_update_queued_.exchange(true)) return;
  boost::asio::post(io_, [this] {
    is_update_queued_ = false;
    process_.OnMembersChanged();
    if (has_urgent_event_.exchange(false)) Tick();
  });
}

void ServerCore::BeginServices() {
  Node* const node = &agent_->node();
  const std::shared_ptr<const NodeView> view = node->View();
  const auto publish = [node](const StateUpdate& update) {
    const absl::Status status = NodeInternals(*node).ApplyState(update).status();
    // During the leave, the registry still stores a change, such as a drain, for the next start.
    return ErrorCode(status) == codes::kNodeNotReady ? absl::OkStatus() : status;
  };
  services_->Begin(publish, DefaultCheckAddress(view->advertised, view->bound),
                   config_.catalog.check_networks);
  service_events_ = node->WatchState(RecordServiceEvents(output_.history()));
}

void ServerCore::StartApi() {
  const auto on_left = [this] {
    if (options_.on_left) boost::asio::post(io_, options_.on_left);
    boost::asio::post(io_, [this] { stop_wait_.RequestStop(); });
  };
  backend_ = std::make_unique<NodeBackend>(
      agent_.get(), &output_.handlers(), &output_.responders(), services_.get(), &state_syncs_,
      host_, &process_, &sockets_, StartNotes(), on_left, stored_tags_.get(), tags_.get());
  api_ = sockets_.Serve(process_.DescriptorBudget(), backend_.get(), &output_.history(),
                        log_->real_values());
}

// Collects and logs the problems of this start.
std::vector<HealthNote> ServerCore::StartNotes() {
  std::vector<HealthNote> notes = CheckAdvertised(config_, *agent_->node().View());
  notes.insert(notes.end(), sockets_.start_notes().begin(), sockets_.start_notes().end());
  notes.insert(notes.end(), start_notes_.begin(), start_notes_.end());
  for (const HealthNote& note : notes) {
    log_->Write({LogLevel::kWarn, "start_note", {{"code", note.code}, {"message", note.text}}});
  }
  return notes;
}

void ServerCore::LogReady() {
  const std::shared_ptr<const NodeView> view = agent_->node().View();
  LogRecord record{LogLevel::kInfo,
                   "ready",
                   {{"cluster", config_.node.cluster},
                    {"node", config_.node.name},
                    {"bound", JoinEndpoints(view->bound, ",")},
                    {"advertised", JoinEndpoints(view->advertised, ",")},
                    {"cipher", std::string(ToString(view->algorithm))},
                    {"key", ToString(view->sealing_key)},
                    {"boot", absl::StrCat(admin().boot_number())},
                    {"admin", config_.admin.socket}}};
  if (!config_.http.bind.empty()) record.fields.emplace_back("http", config_.http.bind);
  process_.DescribeListeners(&record);
  record.fields.emplace_back("version", BuildVersion());
  log_->Write(record);
}

std::string ServerCore::Metrics() const {
  return MetricsText(backend_->Snapshot(), api_->watch_clients());
}

absl::Status ServerCore::Ready() const {
  const DaemonSnapshot snapshot = backend_->Snapshot();
  for (const HealthCheck& check : CheckReadiness(snapshot, FindHealthNotes(snapshot))) {
    if (check.ok) continue;
    return CodedError(absl::StatusCode::kUnavailable, codes::kNodeNotReady, check.reason);
  }
  return absl::OkStatus();
}

// The admin API keeps running meanwhile, so that lock holders can renew.
absl::Status ServerCore::FlushTopics(std::chrono::milliseconds timeout) {
  api_->RefusePublishers();
  return ClientTopicsOf(agent_->node()).Drain(timeout);
}

absl::Status ServerCore::Leave(std::chrono::milliseconds timeout) {
  // The program must still learn what the earlier leave has lost.
  if (agent_->node().View()->standing.left) return agent_->node().Leave(timeout);
  output_.handlers().HoldUserEvents(true);
  log_->Write({LogLevel::kInfo, "leaving", {{"node", config_.node.name}}});
  backend_->state()->vips->AwaitHandover(/*for_restart=*/false);
  LogUnflushedTopics(FlushTopics(kLeaveFlushTimeout), *log_);
  absl::Status status = agent_->Leave(timeout);
  if (const absl::Status heard = AnnouncementStatus(status); !heard.ok()) {
    log_->Write({LogLevel::kWarn, "leave_unheard", {{"message", std::string(heard.message())}}});
  }
  return status;
}

bool ServerCore::CanRestartAtOnce() {
  return FlushTopics({}).ok() && !backend_->state()->vips->TakesPartInHandover();
}

absl::Status ServerCore::PrepareRestart(std::chrono::milliseconds timeout) {
  output_.handlers().HoldUserEvents(true);
  absl::Status status = FlushTopics(timeout);
  LogUnflushedTopics(status, *log_);
  backend_->state()->vips->AwaitHandover(/*for_restart=*/true);
  admin().PrepareRestart();
  log_->Write({LogLevel::kInfo, "ending_for_restart", {{"node", config_.node.name}}});
  return status;
}

void ServerCore::Finish(bool for_restart) {
  services_->Stop(for_restart);
  admin().StopDiscovery(/*remove=*/!for_restart);
  admin().FinishLeave();
  output_.handlers().Stop();  // they answer queries through the node
  log_->Write({LogLevel::kInfo, "stopped", {{"node", config_.node.name}}});
  log_->Finish();
}

void ServerCore::WaitForTick() {
  tick_.expires_after(kTickInterval);
  tick_.async_wait([this](boost::system::error_code error) {
    if (error) return;
    process_.OnTimer();
    Tick();
    WaitForTick();
  });
}

// Retries failed work, reports the findings, and logs a change of health.
void ServerCore::Tick() {
  log_->Tick();
  sockets_.RestoreGroups(*log_);
  sockets_.RefreshTls(*log_, /*is_requested=*/false);
  output_.handlers().Tick();
  services_->Tick();
  const DaemonSnapshot snapshot = backend_->Snapshot();
  const std::vector<HealthNote> notes = FindHealthNotes(snapshot);
  admin().ReportFindings(ListFindings(snapshot, notes));
  const std::string health(OverallHealth(notes));
  const size_t alive = snapshot.view->members.size() - NotAliveIn(*snapshot.view).size();
  const std::string summary =
      absl::StrCat(alive, " alive, key ", ToString(snapshot.view->sealing_key), ", ", health);
  if (std::exchange(summary_, summary) != summary) process_.OnSummaryChanged(summary);
  if (health == health_) return;
  health_ = health;
  LogRecord record{health == "healthy" ? LogLevel::kInfo : LogLevel::kWarn,
                   "health_changed",
                   {{"health", health}}};
  if (!notes.empty() && notes.front().level != NoteLevel::kNote) {
    record.fields.emplace_back("code", notes.front().code);
    if (!notes.front().error.empty()) record.fields.emplace_back("reason", notes.front().error);
    record.fields.emplace_back("message", notes.front().text);
  }
  log_->Write(record);
}

}  // namespace sotto
