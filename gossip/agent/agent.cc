#include "sotto/agent.h"

#include <algorithm>
#include <utility>

#include "crypto/openssl_check.h"
#include "gossip/agent/agent_internals.h"
#include "gossip/agent/agent_parts.h"
#include "gossip/agent/awaited_commands.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/enroll/enrollment.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/hosts/member_list.h"
#include "gossip/base/mutex.h"
#include "gossip/base/status_macros.h"
#include "gossip/network/system_limits.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// The parts log from many threads, and never check for null.
LogSink SerializedLog(LogSink log) {
  if (!log) return [](const LogRecord&) {};
  return [sink = std::move(log), mutex = std::make_shared<Mutex>()](const LogRecord& record) {
    const MutexLock lock(*mutex);
    sink(record);
  };
}

absl::Status ApplyGuard(const AgentParts& parts, const PlannedChange& change, CostGuard& guard) {
  SOTTO_RETURN_IF_ERROR(parts.fork.Check());
  guard.warnings = CostOf(parts, change);
  return CheckCost(guard.warnings, guard.strict);
}

}  // namespace

Agent::Agent() : parts_(std::make_unique<AgentParts>()) {}
Agent::~Agent() {
  if (parts_->fork.InChild()) NeverDestroy(std::move(parts_));
}

absl::StatusOr<std::unique_ptr<Agent>> Agent::Start(AgentOptions options) {
  SOTTO_RETURN_IF_ERROR(CheckLinkedOpenSsl());
  const bool uses_tokens = options.tls.cert.empty();
  SOTTO_RETURN_IF_ERROR(CompleteOptions(&options));
  SOTTO_RETURN_IF_ERROR(PrepareIdentity(options));
  const AgentConfig config = options;
  absl::StatusOr<std::unique_ptr<Agent>> agent =
      AgentInternals::Start(std::move(options), AgentHost());
  if (agent.ok() || !uses_tokens) return agent;
  return WithRepairAdvice(config, agent.status());
}

absl::StatusOr<std::unique_ptr<Agent>> AgentInternals::Start(AgentOptions options,
                                                             const AgentHost& host) {
  std::unique_ptr<Agent> agent(new Agent());
  EventFeed::Consumers consumers;
  const auto self = std::ref(*agent);
  if (options.on_event) consumers.on_event = std::bind_front(options.on_event, self);
  if (options.on_user_event) consumers.on_user_event = std::bind_front(options.on_user_event, self);
  if (options.on_query) consumers.on_query = std::bind_front(options.on_query, self);
  consumers.keeps_events_for_watch = !options.on_user_event || host.keeps_events_for_watch;
  AgentParts& parts = *agent->parts_;
  parts.config = static_cast<const AgentConfig&>(options);
  parts.never_stale = std::move(options.never_stale);
  parts.log = SerializedLog(std::move(options.log));
  SOTTO_RETURN_IF_ERROR(CatchSystemLimits(
      [&] { return parts.Start(host, options.configure_node, std::move(consumers)); }));
  return agent;
}

AgentAdmin& AgentInternals::AdminOf(Agent& agent) { return agent.parts_->admin; }

Node& Agent::node() { return *parts_->node; }

Leases& Agent::leases() { return parts_->leases->driver(); }

Cluster& Agent::cluster() { return *parts_->cluster; }

std::vector<MemberInfo> Agent::Members(bool all) const {
  if (parts_->fork.InChild()) return {};
  const MutexLock lock(parts_->stop_mutex);
  if (parts_->is_stopping) return {};
  AgentStatus status;
  status.view = parts_->env->View();
  status.dead_before_start = parts_->hosts->Dead();
  const ProtocolOptions& protocol = parts_->config.gossip.protocol;
  const Instant now = parts_->env->Now();
  std::vector<MemberInfo> members;
  for (const MemberInfo* member : ListedMembers(status)) {
    if (all || IsShown(*member, now, protocol.show_dead, protocol.show_left)) {
      members.push_back(*member);
    }
  }
  return members;
}

bool Agent::is_evicted() const {
  return !parts_->fork.InChild() && parts_->eviction_guard->is_evicted();
}

bool Agent::MayActOn(const Event& event) {
  return !parts_->fork.InChild() && parts_->eviction_guard->MayRunHandlers(event);
}

std::vector<HealthNote> Agent::Problems() const {
  if (const absl::Status status = parts_->fork.Check(); !status.ok()) {
    return {findings::kNodeNotReady.Note(status.message())};
  }
  const MutexLock lock(parts_->stop_mutex);
  if (parts_->is_stopping) return {};
  AgentStatus status = parts_->admin.Status();
  parts_->admin.AddNodeFindings(&status);
  return DiagnoseAgent(status);
}

std::vector<HealthFinding> Agent::Findings() const {
  if (parts_->fork.InChild()) return {{Problems().front()}};
  const MutexLock lock(parts_->stop_mutex);
  if (parts_->is_stopping) return {};
  return parts_->admin.Findings();
}

absl::StatusOr<std::string> Agent::Invite(const InviteParams& params) {
  SOTTO_RETURN_IF_ERROR(parts_->fork.Check());
  return parts_->admin.Invite(params);
}

absl::StatusOr<std::string> Agent::Invite(const InviteParams& params, CostGuard& guard) {
  SOTTO_RETURN_IF_ERROR(ApplyGuard(*parts_, {.group = params.group, .allow = params.allow}, guard));
  return Invite(params);
}

absl::Status Agent::CheckVoters(const VoterChange& change, CostGuard& guard) {
  return ApplyGuard(*parts_, {.voters = change.voters}, guard);
}

absl::StatusOr<EvictOutcome> Agent::Evict(const std::string& name,
                                          std::chrono::milliseconds timeout) {
  CostGuard guard;
  return Evict(name, timeout, guard);
}

absl::StatusOr<EvictOutcome> Agent::Evict(const std::string& name,
                                          std::chrono::milliseconds timeout, CostGuard& guard) {
  SOTTO_RETURN_IF_ERROR(parts_->fork.Check());
  SOTTO_RETURN_IF_ERROR(parts_->admin.CheckUnlimited("evict hosts"));
  const std::shared_ptr<const NodeView> view = node().View();
  if (view->Find(name) == nullptr && !parts_->roster().Get()->Knows(name)) {
    return CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                      "there is no member named " + name + "; nothing was changed");
  }
  SOTTO_RETURN_IF_ERROR(ApplyGuard(*parts_, {.evict = name}, guard));
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome, EvictAndWait(parts_->admin, name, timeout));
  outcome.warnings = guard.warnings;
  return outcome;
}

absl::StatusOr<KeyId> Agent::RotateKey(std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(parts_->fork.Check());
  SOTTO_RETURN_IF_ERROR(parts_->admin.CheckUnlimited("change the cluster key"));
  return RotateAndWait(parts_->admin.keys(), timeout);
}

absl::Status Agent::Leave(std::chrono::milliseconds timeout) {
  SOTTO_RETURN_IF_ERROR(parts_->fork.Check());
  parts_->hosts->BeginLeave();
  parts_->has_left = true;
  return node().Leave(parts_->admin.AnnounceStop(timeout));
}

absl::Status Agent::Leave(std::chrono::milliseconds timeout, CostGuard& guard) {
  SOTTO_RETURN_IF_ERROR(ApplyGuard(*parts_, {.leave = true}, guard));
  return Leave(timeout);
}

}  // namespace sotto
