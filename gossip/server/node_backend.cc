#include "gossip/server/node_backend.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "gossip/agent/agent_internals.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/services.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/protocol/events/send_budget.h"
#include "gossip/server/admin/group_access.h"
#include "gossip/server/admin/health.h"
#include "gossip/server/apps/users.h"
#include "gossip/server/program/version.h"
#include "gossip/server/services/service_registry.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kNodePatience = std::chrono::seconds(2);

void AddServiceFacts(const StateAdmin& state, DaemonSnapshot* out) {
  constexpr double kReadyTimeoutS = 60;
  state.services->RecheckLoss();
  out->services = state.services->Summary();
  for (const HealthNote& note : out->services.notes) out->lasting_notes.push_back(note);
  state.reports->AddNotes(ProcessReports::Clock::now(), &out->lasting_notes);
  state.guard->AddNotes(out->services.owners, &out->lasting_notes);
  out->vips = state.vips->List();
  state.vips->AddNotes(out->vips, &out->lasting_notes);
  out->state_access = state.access();
  if (out->up_s < kReadyTimeoutS || state.node->State()->ready()) return;
  out->lasting_notes.push_back(findings::kStateNotReady.Note());
}

}  // namespace

NodeBackend::NodeBackend(Agent* agent, HandlerRunner* handlers, ApiResponders* responders,
                         ServiceRegistry* services, const StateSyncWatch* syncs,
                         const ServerHost& host, ProcessHooks* process, ServerSockets* sockets,
                         std::vector<HealthNote> start_notes, std::function<void()> on_left,
                         StoredTags* stored_tags, MergedTags* tags)
    : admin_(AgentInternals::AdminOf(*agent)),
      node_(agent->node()),
      handlers_(handlers),
      state_{&node_,
             services,
             admin_.config().node.name,
             StateAccessOf(*agent),
             [&admin = admin_] { return admin.EvictedHosts(); },
             [&admin = admin_] { return admin.ReplacedHosts(); },
             std::make_shared<ProcessReports>(admin_.config().node.state_dir,
                                              ProcessReports::Clock::now()),
             &vips_,
             &guard_,
             [&admin = admin_] { return admin.ForgottenHosts(); },
             responders},
      syncs_(syncs),
      log_(host.log.get()),
      start_notes_(std::move(start_notes)),
      is_embedded_(host.process == nullptr),
      process_(*process),
      sockets_(*sockets),
      on_left_(std::move(on_left)),
      // Each reload takes the certificates in use from the agent.
      reloader_(host.sources, host.loaded, TlsFiles(), admin_.keks(), this),
      stored_tags_(*stored_tags),
      tags_(*tags) {}

DaemonSnapshot NodeBackend::Look() const {
  DaemonSnapshot out;
  static_cast<AgentStatus&>(out) = admin_.Status();
  out.version = std::string(kVersion);
  out.pid = static_cast<int>(getpid());
  out.is_embedded = is_embedded_;
  if (!out.is_embedded) out.setup &= ~NodeSetup::kEmbedded;
  out.lasting_notes.insert(out.lasting_notes.begin(), start_notes_.begin(), start_notes_.end());
  for (HealthNote& note :
       FindLostAddresses(out.view->advertised, interfaces_, LookAtThisHost().addresses)) {
    out.lasting_notes.push_back(std::move(note));
  }
  if (const uint64_t lost = log_->lost(); lost > 0) {
    out.lasting_notes.push_back(findings::kLogLinesLost.Note(lost));
  }
  sockets_.AddNotes(&out.lasting_notes);
  process_.AddNotes(&out.lasting_notes);
  out.https_expiry_unix_s = sockets_.HttpsExpiry();
  AddServiceFacts(state_, &out);
  stored_tags_.AddNotes(&out.lasting_notes);
  syncs_->AddNotes(StateSyncWatch::Clock::now(), &out.lasting_notes);
  out.flapping = admin_.Flapping();
  out.handlers = handlers_->Stats();
  out.show_left = admin_.config().gossip.protocol.show_left;
  std::lock_guard lock(mutex_);
  if (!reload_refusal_.empty()) {
    out.lasting_notes.push_back(findings::kReloadFailed.Note(reload_refusal_));
  }
  if (!pending_restart_.empty()) {
    out.lasting_notes.push_back(findings::kRestartNeeded.Note(
        out.is_embedded ? "the program" : "sottod", pending_restart_));
  }
  return out;
}

DaemonSnapshot NodeBackend::Snapshot() const {
  DaemonSnapshot out = Look();
  if (!node_.IsResponsive(kNodePatience)) {
    out.lasting_notes.push_back(findings::kNodeUnresponsive.Note());
    std::lock_guard lock(mutex_);
    out.stats = last_stats_;
    out.topics = last_topics_;
    out.refusals = last_refusals_;
    return out;
  }
  out.stats = node_.Stats();
  out.topics = node_.topics().Stats();
  admin_.AddNodeFindings(&out);
  *log_->real_values().setup = out.setup;  // for hints and the API's errors
  AddForbiddenServiceNotes(*out.view, *state_.services, &out.lasting_notes);
  std::lock_guard lock(mutex_);
  last_stats_ = out.stats;
  last_topics_ = out.topics;
  last_refusals_ = out.refusals;
  return out;
}

std::vector<Tag> NodeBackend::Tags() const { return tags_.All(); }

absl::StatusOr<int> NodeBackend::Join(const std::vector<std::string>& contacts,
                                      std::chrono::milliseconds timeout) {
  return node_.Join(contacts, timeout);
}

absl::StatusOr<LeaveOutcome> NodeBackend::Leave(std::chrono::milliseconds timeout, bool is_reset) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  vips_.AwaitHandover(/*for_restart=*/false);
  timeout = std::max(timeout / 4, std::chrono::ceil<std::chrono::milliseconds>(
                                      deadline - std::chrono::steady_clock::now()));
  absl::Cleanup resume = [this] { vips_.CancelHandover(); };
  SOTTO_ASSIGN_OR_RETURN(const LeaveOutcome outcome, admin_.LeaveForGood(timeout, is_reset));
  std::move(resume).Cancel();
  on_left_();
  return outcome;
}

absl::StatusOr<TagsOutcome> NodeBackend::ChangeTags(const std::vector<Tag>& set,
                                                    const std::vector<std::string>& unset,
                                                    bool persist) {
  std::lock_guard change(change_mutex_);
  const std::vector<Tag> before = OperatorTags();
  const std::vector<Tag> stored_before = stored_tags_.TagsAtStart();
  // `sotto tags unset` applies a change and then stores it. By then, the program's tag shows again.
  const std::vector<Tag> earlier = std::exchange(tags_before_last_change_, before);
  std::vector<std::string> checked = unset;
  std::erase_if(checked, [&](const std::string& key) {
    return std::ranges::contains(stored_before, key, &Tag::key) ||
           (persist && std::ranges::contains(earlier, key, &Tag::key));
  });
  SOTTO_RETURN_IF_ERROR(tags_.CheckUnset(checked));
  const std::vector<Tag> tags = WithTagChanges(before, set, unset);
  // ApplyTags reports invalid tags.
  if (persist && AreValidTags(tags_.AllWith(tags))) {
    SOTTO_RETURN_IF_ERROR(stored_tags_.Change(set, unset));
  }
  SOTTO_RETURN_IF_ERROR(ApplyTags(tags));
  return TagsOutcome{Tags(), !std::ranges::is_permutation(tags, before) ||
                                 stored_tags_.TagsAtStart() != stored_before};
}

absl::StatusOr<ReloadSummary> NodeBackend::Reload() {
  sockets_.RestoreGroups(*log_);
  sockets_.RefreshTls(*log_, /*is_requested=*/true);
  std::lock_guard change(change_mutex_);
  process_.OnReload(true);
  absl::StatusOr<ReloadSummary> result;
  admin_.ReloadTls([&](const TlsFiles& in_use) {
    reloader_.SetFilesInUse(in_use);
    result = reloader_.Run();
    return reloader_.config().tls;
  });
  if (result.ok()) stored_tags_.Configure(reloader_.config().node.tags);
  process_.OnReload(false);
  // A log file that was moved aside is opened anew, whatever became of the rest.
  if (const absl::Status status = log_->Reopen(); !status.ok()) {
    log_->Write(StatusRecord(LogLevel::kWarn, "log_not_reopened", status));
  }
  LogReload(result);
  std::lock_guard lock(mutex_);
  if (result.ok()) pending_restart_ = absl::StrJoin(result->needs_restart, ", ");
  reload_refusal_ =
      result.ok() ? ""
                  : absl::StrReplaceAll(std::string(result.status().message()), {{"\n", "; "}});
  return result;
}

void NodeBackend::LogReload(const absl::StatusOr<ReloadSummary>& result) {
  if (!result.ok()) {
    log_->Write(StatusRecord(LogLevel::kError, "reload_refused", result.status()));
    return;
  }
  LogRecord record{
      result->needs_restart.empty() ? LogLevel::kInfo : LogLevel::kWarn,
      "reloaded",
      {{"applied", result->applied.empty() ? "none" : absl::StrJoin(result->applied, ",")}}};
  if (!result->needs_restart.empty()) {
    record.fields.emplace_back("needs_restart", absl::StrJoin(result->needs_restart, ","));
  }
  log_->Write(record);
}

absl::Status NodeBackend::SendEvent(const EventParams& params) {
  // Without coalescing, members would take an event of these names for sottod's own,
  // and it would use the agent's budget.
  const bool has_own_name = params.name == kAdmittedEvent || params.name == kEvictedEvent;
  return node_.SendEvent(params.name, params.payload, params.coalesce || has_own_name);
}

absl::Status NodeBackend::Query(const QueryParams& params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end) {
  return node_.Query(params, std::move(on_reply), std::move(on_end)).status();
}

absl::StatusOr<PingResult> NodeBackend::Ping(std::string_view member,
                                             std::chrono::milliseconds timeout) {
  return node_.Ping(member, timeout);
}

absl::StatusOr<Duration> NodeBackend::Rtt(std::string_view a, std::string_view b) {
  return node_.Rtt(a, b);
}

std::vector<SuspicionCase> NodeBackend::Cases(std::string_view member) {
  return node_.CasesOf(member);
}

void NodeBackend::Audit(std::string_view call, int64_t uid, int64_t pid,
                        const absl::Status& outcome) {
  LogRecord record{LogLevel::kInfo,
                   "admin_call",
                   {{"call", std::string(call)},
                    {"uid", absl::StrCat(uid)},
                    {"pid", absl::StrCat(pid)},
                    {"result", outcome.ok() ? "ok" : "refused"}}};
  if (!outcome.ok()) {
    if (ErrorCode(outcome) == codes::kNotPermitted) record.level = LogLevel::kWarn;
    record.fields.emplace_back("code", ErrorCode(outcome));
  }
  record.fields.emplace_back("user", LocalUserName(uid));
  log_->Write(record);
}

absl::Status NodeBackend::ApplyTls(const TlsFiles& files) { return admin_.ApplyTls(files); }

std::vector<Tag> NodeBackend::WithStoredTags(const std::vector<Tag>& tags) const {
  return stored_tags_.AppliedTo(tags);
}

absl::Status NodeBackend::ApplyTags(const std::vector<Tag>& tags) {
  return tags_.SetByOperator(node_, tags);
}

void NodeBackend::ApplyLogLevel(LogLevel level) { log_->set_level(level); }

absl::StatusOr<KekRingRef> NodeBackend::ReadKeks(const Config& config) {
  return admin_.ReadKeks(config);
}

void NodeBackend::ApplyKeks(const Config& config, const KekRingRef& keks) {
  admin_.ApplyKeks(config, keks);
}

absl::Status NodeBackend::ApplyServices(const std::vector<ServiceConfig>& services) {
  return state_.services->Configure(services);
}

void NodeBackend::ApplyHandlers(const std::vector<HandlerConfig>& handlers) {
  handlers_->Replace(handlers);
}

}  // namespace sotto
