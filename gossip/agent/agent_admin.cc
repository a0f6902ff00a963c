#include "gossip/agent/agent_admin.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <map>
#include <memory>
#include <set>
#include <stop_token>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/agent_parts.h"
#include "gossip/agent/catalog/stale_prober.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_files.h"
#include "gossip/agent/certs/issuer_health.h"
#include "gossip/agent/diagnostics/finding_list.h"
#include "gossip/agent/diagnostics/member_health.h"
#include "gossip/agent/diagnostics/reverse_ping.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/eviction/evictor.h"
#include "gossip/agent/findings/daemon.h"
#include "gossip/agent/findings/database.h"
#include "gossip/agent/findings/network.h"
#include "gossip/agent/findings/setup_advice.h"
#include "gossip/agent/keys/key_notes.h"
#include "gossip/agent/settings.h"
#include "gossip/base/bytes.h"
#include "gossip/base/clock.h"
#include "gossip/base/group_refusal.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/node/ask_and_wait.h"
#include "gossip/node/leave_status.h"
#include "gossip/node/node_callbacks.h"
#include "gossip/node/node_internals.h"
#include "gossip/node/view_changes.h"
#include "sotto/coded_error.h"
#include "sotto/endpoint_text.h"
#include "sotto/event.h"
#include "store/files/file_info.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// All CAs of a cluster have one name, so this returns the start of the signer's SHA-256. It is
// empty if there is only one CA, or if none signed the certificate directly.
std::string MarkOfSigner(const Certificate& certificate,
                         const std::vector<CertificateRef>& authorities) {
  const CertificateRef signer =
      authorities.size() < 2 ? nullptr : SignerOf(certificate, authorities);
  if (signer == nullptr) return {};
  const std::string name = AuthorityName(*signer).substr(0, 4);
  return absl::StrCat(" ", absl::BytesToHexString(absl::string_view(name)));
}

HealthNote DiscoveryNote(const absl::Status& status, const AgentConfig& config) {
  if (ErrorCode(status) != codes::kDbPermission)
    return findings::kDiscoveryFailed.Note(Describe(status));
  return findings::kDiscoveryDenied.Note(
      Describe(status), PolicyOf(config).peers_return
                            ? ". To run without discovery, set discovery.enabled = false"
                            : "");
}

HealthNote UnreachedNote(const std::vector<std::string>& addresses, const NodeView& view) {
  for (const std::string& address : addresses) {
    const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(address);
    if (!endpoint.ok()) continue;
    if (std::ranges::count(view.advertised, *endpoint) + std::ranges::count(view.bound, *endpoint) >
        0) {
      return findings::kReplicaHasOwnAddress.Note(address);
    }
  }
  return findings::kReplicasUnreached.Note(NameList(addresses));
}

// Discovery's findings are skipped while the database is down.
std::vector<HealthNote> ServiceNotes(const AgentParts& parts, AgentStatus* out) {
  std::vector<HealthNote> notes;
  if (parts.discovery != nullptr && out->store.ok) {
    const absl::Status status = parts.discovery->Report();
    if (!status.ok()) {
      notes.push_back(DiscoveryNote(status, parts.config));
      notes.back().error = ErrorCode(status);
    }
    const std::vector<std::string> addresses = parts.discovery->UnreachableReplicas();
    if (!addresses.empty()) notes.push_back(UnreachedNote(addresses, *parts.env->View()));
  }
  parts.eviction_guard->AddNotes(&notes);
  if (parts.leases) {
    for (HealthNote& note : parts.leases->Notes()) notes.push_back(std::move(note));
  }
  for (HealthNote& note : parts.ca->Notes()) notes.push_back(std::move(note));
  parts.hosts->AddNotes(parts.config.gossip.protocol.show_dead, &notes);
  parts.document->AddNotes(&notes);
  if (parts.stale != nullptr) AddStaleNote(*parts.node->State(), &notes);
  for (const RecoverableFile& file : parts.checked_files) file.AddNotes(&notes);
  return notes;
}

// An operator who has deleted NAME.corrupt then does not wait for the next tick.
void RecheckLosses(AgentParts& parts) {
  const auto wake = [&parts](Reconciler& check) {
    if (check.IsDue()) parts.runner.Wake(&check);
  };
  wake(parts.document->loss_check());
  for (RecoverableFile& file : parts.checked_files) wake(file);
}

// The member list shows a failure sooner than the polls, and also on a node that does not poll.
void DescribeLockVoters(const AgentParts& parts, AgentStatus* out) {
  const LeaseDriver::Health health = parts.leases->driver().health();
  out->voters = health.list.Names();
  for (const std::string& name : out->voters) {
    const auto polled = std::ranges::find(health.voters, name, &lease::VoterStatus::name);
    const MemberInfo* member = out->view->Find(name);
    const bool is_down = member != nullptr && !IsLiving(member->state);
    const bool fails_polls =
        polled != health.voters.end() && (polled->code == lease::ReplyCode::kSilent ||
                                          polled->code == lease::ReplyCode::kDiskFailed);
    if (is_down || fails_polls) out->failed_voters.push_back(name);
  }
  if (out->failed_voters.empty()) return;
  const Roster::CensusRef census = parts.roster().Get();
  out->ephemeral = census->ephemeral;
  if (census->is_self_ephemeral) out->ephemeral.insert(out->node);
}

StoreSummary SummarizeStore(const std::string& url, const KeyReport& report, int64_t unix_ms) {
  StoreSummary out;
  out.url = url;
  out.ok = report.status.ok();
  if (!out.ok) {
    out.code = ErrorCode(report.status);
    if (out.code.empty()) out.code = codes::kDbUnavailable;
    out.message = std::string(report.status.message());
  }
  if (report.last_read_ms != 0) {
    out.last_read_s_ago = std::max(0.0, static_cast<double>(unix_ms - report.last_read_ms) / 1e3);
  }
  if (report.read_time.count() > 0) {
    out.read_ms = std::chrono::duration<double, std::milli>(report.read_time).count();
  }
  return out;
}

// How long `sotto leave` waits for the members' answers.
constexpr std::chrono::milliseconds kLeaveNoticeTime{500};
// How long a replica's stop waits for the database and the members together.
constexpr std::chrono::milliseconds kStopNoticeTime{400};

// Sends a query about this node's leave. It waits until `end` for the query budget and the answers.
// Returns whether a member has answered or none is live. A later answer still sets the result.
std::shared_ptr<const std::atomic<bool>> SendLeaveNotice(AgentEnv& env, QueryParams query,
                                                         Instant end, bool awaits_all) {
  const std::shared_ptr<const NodeView> view = env.View();
  const auto is_answered = std::make_shared<std::atomic<bool>>(CountLiving(*view) <= 1);
  const auto is_over = std::make_shared<std::atomic<bool>>(false);
  const auto on_reply = [=, self = OwnNameIn(*view)](const QueryReply& reply) {
    if (reply.from != self) *is_answered = true;
  };
  const auto on_end = [=](const QuerySummary&) { *is_over = true; };
  const auto pause = [&](std::chrono::milliseconds /*suggested*/ = {}) {
    return env.Now() < end && env.Sleep(std::chrono::milliseconds(5));
  };
  query.acks = false;
  query.timeout = 4 * kLeaveNoticeTime;
  query.timeout = ExtendedTimeout(*view, query);
  bool waits = SendWithinBudget([&] { return env.TryQuery(query, on_reply, on_end); }, pause).ok();
  while (waits && !*is_over && (awaits_all || !*is_answered)) waits = pause();
  return is_answered;
}

// Without its row, no rotation waits for this node. A database error does not fail the leave.
// The result says whether the row is gone. A repeated leave joins a deletion that still runs.
std::shared_future<bool> BeginRowDeletion(AgentParts& parts) {
  const auto delete_row = [&parts] {
    const absl::Status status = parts.keys->DeleteOwnRow();
    if (status.ok()) return true;
    parts.log(StatusRecord(LogLevel::kWarn, "key_row_not_removed", status));
    return false;
  };
  const MutexLock lock(parts.leave_mutex);
  std::shared_future<bool>& deletion = parts.row_deletion;
  // At the thread limit, the deletion is deferred until FinishLeave or a reset waits for it.
  if (!deletion.valid() || deletion.wait_for(std::chrono::seconds(0)) == std::future_status::ready)
    deletion = std::async(std::launch::async | std::launch::deferred, delete_row);
  return deletion;
}

// It changes neither readiness nor locks, because one message can block all replicas at once.
void AddStuckCallback(Node& node, std::vector<HealthNote>* notes) {
  constexpr Duration kStuckAfter = Duration::Seconds(15);
  const Duration running = NodeInternals(node).callbacks().RunningFor();
  if (running >= kStuckAfter)
    notes->push_back(findings::kCallbackStuck.Note(running.millis() / 1'000));
}

}  // namespace

bool AgentAdmin::PrepareReset() {
  parts_.issuers->Resign();
  return parts_.hosts->AnnounceReset();
}

std::chrono::milliseconds AgentAdmin::AnnounceStop(std::chrono::milliseconds timeout) {
  AgentEnv& env = *parts_.env;
  // After a name conflict, the row belongs to the other process.
  const Standing standing = env.View()->standing;
  if (PolicyOf(parts_.config).peers_return || standing.name_conflict || standing.left)
    return timeout;
  timeout = std::max(timeout, std::chrono::milliseconds(0));
  const std::chrono::milliseconds patience = std::min(kStopNoticeTime, timeout / 4);
  const Instant begun = env.Now();
  // Hosts with another database must remember the last user of this one. They would otherwise
  // destroy the only keys that this database has.
  if (parts_.keys->MarkOwnRowLeft(patience * 3 / 4)) {
    SendLeaveNotice(env, AgentQuery(KnownHosts::kResetTopic, parts_.hosts->ResetBody()),
                    begun + Duration::Millis(patience.count()), /*awaits_all=*/true);
  }
  return timeout - std::min(patience, std::chrono::milliseconds((env.Now() - begun).millis()));
}

// With an SQLite file, the members have no row to delete, so one answer is enough.
std::shared_ptr<const std::atomic<bool>> AgentAdmin::AnnounceLeave(
    std::chrono::milliseconds timeout) {
  AgentEnv& env = *parts_.env;
  AnnounceStop(timeout / 2);
  const int64_t patience_ms =
      std::min<int64_t>(MemberWaitMs(env, kLeaveNoticeTime.count(), 2), timeout.count() / 4);
  return SendLeaveNotice(env, AgentQuery(kLeavingTopic, ""),
                         env.Now() + Duration::Millis(patience_ms),
                         /*awaits_all=*/IsServerStore(parts_.config));
}

absl::StatusOr<LeaveOutcome> AgentAdmin::LeaveForGood(std::chrono::milliseconds timeout,
                                                      bool is_reset) {
  const bool is_reset_confirmed = is_reset && PrepareReset();
  using Clock = std::chrono::steady_clock;
  const Clock::time_point deadline = Clock::now() + timeout;
  const auto is_answered = AnnounceLeave(timeout);
  // Stored first, so that the node does not rejoin after a crash during the leave.
  parts_.hosts->MarkLeft(true);
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
  const absl::Status status = AnnouncementStatus(parts_.node->Leave(std::max(left, timeout / 4)));
  const bool unheard = absl::IsDeadlineExceeded(status);
  if (!status.ok() && !unheard) {
    parts_.hosts->MarkLeft(false);
    return status;
  }
  // While this file exists, sottod.service does not start at boot. The next start deletes it.
  const absl::Status marked =
      parts_.config.gossip.rejoin_after_leave
          ? absl::OkStatus()
          : StateDirectory(parts_.config.node.state_dir).WriteBytes(StateFile::kLeft, "");
  if (!marked.ok()) {
    parts_.log(StatusRecord(LogLevel::kWarn, "leave_not_recorded", marked));
  }
  parts_.has_left = true;
  // A distant database must not delay the answer. A reset waits, because it reports a kept row.
  const std::shared_future<bool> is_deleted = BeginRowDeletion(parts_);
  const Clock::time_point until = std::max(deadline, Clock::now() + timeout / 16);
  const bool is_known = is_reset || is_deleted.wait_until(until) == std::future_status::ready;
  return LeaveOutcome{!unheard, is_reset_confirmed, !is_known || !is_deleted.get(), *is_answered};
}

void AgentAdmin::FinishLeave() {
  const MutexLock lock(parts_.leave_mutex);
  if (parts_.row_deletion.valid()) parts_.row_deletion.wait();
}

std::vector<HealthNote> AgentAdmin::Cost(const PlannedChange& change) {
  return CostOf(parts_, change);
}

absl::StatusOr<bool> AgentAdmin::Forget(std::string_view name) {
  SOTTO_RETURN_IF_ERROR(CheckUnlimited("remove other hosts"));
  absl::StatusOr<bool> is_understood = parts_.evictor->ForgetEverywhere(std::string(name));
  parts_.runner.Wake(parts_.hosts.get());
  if (is_understood.ok()) ReportChange(*parts_.env, "forgot " + std::string(name));
  return is_understood;
}

absl::StatusOr<EvictOutcome> AgentAdmin::Evict(const EvictOrder& order) {
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome, parts_.evictor->Evict(order));
  if (!parts_.config.encryption.kek.empty()) outcome.still_knows.emplace_back("encryption.kek");
  if (!parts_.config.store.password.empty() || !parts_.config.store.password_file.empty()) {
    outcome.still_knows.emplace_back("store.password");
  }
  return outcome;
}

absl::StatusOr<ReachReport> AgentAdmin::Reach(std::chrono::milliseconds timeout) {
  Node& node = *parts_.node;
  std::vector<std::string> living =
      NamesOfLive(*node.View(), [](const MemberInfo&) { return true; });
  QueryParams params;
  params.name = "_sotto/reach";
  params.timeout = timeout;
  std::vector<QueryReply> answers;
  const std::stop_token stop = parts_.node_env.stop_token();
  SOTTO_RETURN_IF_ERROR(AskAndWait(
      node, std::move(params), [&](const QueryReply& reply) { answers.push_back(reply); }, stop,
      ExtraTime::kNone));
  if (stop.stop_requested()) return StoppingError();
  return ReadReach(std::move(living), answers);
}

std::vector<MemberCertificate> AgentAdmin::MemberCertificates() {
  const std::map<std::string, CertificateRef> certificates = parts_.node->MemberCertificates();
  const std::shared_ptr<const NodeView> view = parts_.node->View();
  const std::vector<CertificateRef> authorities =
      Certificate::AllFromPem(parts_.node->Tls().ca_pem).value_or(std::vector<CertificateRef>());
  std::vector<MemberCertificate> out;
  for (const MemberInfo& member : view->members) {
    const auto own = certificates.find(member.name);
    if (own == certificates.end() || member.state == MemberState::kForgotten) continue;
    // Each accessor of a compact certificate would parse it again.
    const CertificateRef parsed =
        Certificate::FromDer(internal::BytesOf(own->second->CopyDer())).value_or(own->second);
    CertificateSummary summary = Summarize("node", *parsed);
    summary.issuer += MarkOfSigner(*parsed, authorities);
    out.push_back(
        {member.name, member.state, member.is_self, std::move(summary), RenewalDueAt(*parsed)});
    out.back().group = MemberGroupOf(*parsed).name;
    // A replica gives its certificate the dates of the CA.
    const auto has_same_dates = [&parsed](const CertificateRef& ca) {
      return ca->not_before_unix_s() == parsed->not_before_unix_s() &&
             ca->not_after_unix_s() == parsed->not_after_unix_s();
    };
    out.back().reads_ca_key = PolicyOf(parts_.config).signs_own_certificate &&
                              (member.is_self || std::ranges::any_of(authorities, has_same_dates));
  }
  parts_.issuers->MarkIssuers(&out);
  return out;
}

absl::StatusOr<PingResult> AgentAdmin::ReversePing(std::string_view member,
                                                   std::chrono::milliseconds timeout) {
  return AskForReversePing(*parts_.node, member, timeout, parts_.node_env.stop_token());
}

absl::StatusOr<IssuerOutcome> AgentAdmin::AddIssuer(const std::string& name) {
  return parts_.issuers->Add(name);
}

absl::StatusOr<bool> AgentAdmin::RemoveIssuer(bool allow_last) {
  absl::StatusOr<bool> had_key = parts_.issuers->Remove(allow_last);
  // The removal can also fail after it has deleted the key.
  if (!had_key.ok() && MayHaveCaKey(parts_.config.node.state_dir)) return had_key;
  // The tokens would otherwise work again if this node got the CA key back.
  if (const absl::Status revoked = parts_.tokens->RevokeLocal(); !revoked.ok()) {
    return WithContext(revoked, "this node has no CA key now, but its tokens were not revoked");
  }
  return had_key;
}

absl::StatusOr<std::string> AgentAdmin::Invite(const InviteParams& params) {
  SOTTO_RETURN_IF_ERROR(parts_.ca->CheckNotExpired());
  SOTTO_ASSIGN_OR_RETURN(const InviteToken token, parts_.groups->Invite(*parts_.tokens, params));
  return ToString(token);
}

absl::StatusOr<RevokeAllOutcome> AgentAdmin::EndInvitations() {
  return parts_.tokens->RevokeAllAndConfirm();
}

absl::StatusOr<std::vector<TokenInfo>> AgentAdmin::ListTokens() { return parts_.tokens->List(); }

absl::StatusOr<UnconfirmedIssuers> AgentAdmin::RevokeToken(const std::string& id) {
  return parts_.tokens->Revoke(id);
}

absl::StatusOr<RuleOutcome> AgentAdmin::SetGroupRule(const std::string& group,
                                                     const std::string& allow) {
  SOTTO_RETURN_IF_ERROR(parts_.tokens->CheckMayAdmit());
  return parts_.groups->Set(group, allow);
}

std::vector<GroupEntry> AgentAdmin::ListGroupRules() {
  return GroupEntries(parts_.env->Trust()->record());
}

absl::Status AgentAdmin::CheckUnlimited(std::string_view action) const {
  const std::shared_ptr<const NodeView> view = parts_.env->View();
  return CheckGroupRule(view->rules, view->group, Permission::kAdminister, action);
}

KeyAdmin& AgentAdmin::keys() { return *parts_.key_operations; }
CaAdmin* AgentAdmin::ca() { return parts_.ca.get(); }
LeaseDriver* AgentAdmin::leases() { return &parts_.leases->driver(); }
const AgentConfig& AgentAdmin::config() const { return parts_.config; }
uint32_t AgentAdmin::boot_number() const { return parts_.boot_number; }

AgentStatus AgentAdmin::Status() const {
  RecheckLosses(parts_);
  AgentStatus out;
  out.cluster = parts_.config.node.cluster;
  out.node = parts_.config.node.name;
  out.view = parts_.env->View();
  out.dead_before_start = parts_.hosts->Dead();
  const int64_t now_ns = parts_.env->Now().nanos();
  const int64_t up_ms = (now_ns - parts_.started_ns) / 1'000'000;
  out.up_s = static_cast<double>(up_ms) / 1000;
  out.unix_ms = parts_.env->UnixMs();
  out.now = Instant::FromNanos(now_ns);
  if (parts_.leases) out.locks = parts_.leases->Statistics();
  out.policy = PolicyOf(parts_.config);
  out.is_first_node = parts_.is_first_node;
  const KeyReport report = parts_.keys->Report();
  out.store = SummarizeStore(parts_.database->display_url(), report, out.unix_ms);
  out.store.is_shared = parts_.keys->database_mode() == DatabaseMode::kShared;
  const NodeKeys ring = parts_.keys->keyring().ring();
  for (const NodeKey& key : ring.keys) {
    out.keys.push_back({key.key->id(), key.key->algorithm(), key.key->generation(),
                        key.key->id() == ring.sealing ? report.kek : "",
                        parts_.keys->ActiveSince(key.key->id())});
  }
  out.lasting_notes = ServiceNotes(parts_, &out);
  if (parts_.disk) parts_.disk->AddNotes(&out.lasting_notes);
  if (parts_.node) out.cluster_state = parts_.node->State();
  if (parts_.node) AddStuckCallback(*parts_.node, &out.lasting_notes);
  out.failing_services = parts_.failing_services;
  out.notable_members = parts_.notable_members;
  out.show_dead = parts_.config.gossip.protocol.show_dead;
  if (parts_.leases) DescribeLockVoters(parts_, &out);
  const int64_t trouble_ns = parts_.events ? parts_.events->key_failure_ns() : 0;
  if (trouble_ns != 0) out.key_trouble_s_ago = static_cast<double>(now_ns - trouble_ns) / 1e9;
  out.certificates = parts_.tls->Summaries();
  const bool is_outside = std::ranges::any_of(out.certificates, [](const CertificateSummary& one) {
    return one.use == "node" && one.is_outside;
  });
  out.setup = NodeSetupOf(parts_.config, is_outside) | NodeSetup::kEmbedded;
  if (parts_.tls_watch) parts_.tls_watch->AddNotes(&out.lasting_notes);
  for (HealthNote& note :
       KeyNotes(parts_.keys->settings(), parts_.keys->keyring(), report, *out.view, &out.unmet)) {
    out.lasting_notes.push_back(std::move(note));
  }
  return out;
}

void AgentAdmin::AddNodeFindings(AgentStatus* status) const {
  parts_.issuers->AddNotes(&status->lasting_notes);
  if (IsLeavingSottoCa(*parts_.env->Trust())) status->setup |= NodeSetup::kLeavingSottoCa;
  // A host that was reset never confirms a CA key.
  std::erase_if(status->lasting_notes, [this](const HealthNote& note) {
    if (note.code != codes::kIssuerPending || note.members.empty()) return false;
    const auto host = parts_.roster().StatusOf(note.members.front());
    return host && host->kind == HostStatus::kForgotten;
  });
  if (parts_.member_rule) parts_.member_rule->AddNotes(&status->lasting_notes);
  parts_.groups->AddNotes(&status->lasting_notes);
  parts_.group_audit->AddNotes(&status->lasting_notes);
  parts_.late_admissions->AddNotes(&status->lasting_notes);
  status->refusals = parts_.env->Refusals();
  status->former_keys = parts_.keys->FormerKeys();
  if (std::optional<HealthNote> lockout = FindLockout(*status, status->former_keys);
      lockout && !parts_.issuers->has_ca_key_file()) {
    status->lasting_notes.push_back(*std::move(lockout));
  }
}

std::vector<HealthFinding> AgentAdmin::Findings() const {
  AgentStatus status = Status();
  AddNodeFindings(&status);
  return ListFindings(status, DiagnoseAgent(status));
}

void AgentAdmin::ReportFindings(const std::vector<HealthFinding>& findings) {
  parts_.findings->Update(parts_.env->Now(), findings);
}

std::vector<std::string> AgentAdmin::Flapping() const { return parts_.events->Flapping(); }

std::vector<std::string> AgentAdmin::EvictedHosts() const {
  return parts_.roster().NamesWith(HostFate::kEvicted);
}

std::vector<std::string> AgentAdmin::ReplacedHosts() const {
  return parts_.roster().NamesWith(HostFate::kReplaced);
}

std::vector<std::string> AgentAdmin::ForgottenHosts() const { return parts_.roster().Forgotten(); }

void AgentAdmin::ReloadTls(const std::function<AgentConfig::Tls(const TlsFiles&)>& reload) {
  parts_.tls->Reconfigure(reload);
}

absl::Status AgentAdmin::ApplyTls(const TlsFiles& files) {
  return parts_.tls->ApplyReconfigured(files);
}

KekRingRef AgentAdmin::keks() const { return parts_.keys->keyring().policy().keks; }

absl::StatusOr<KekRingRef> AgentAdmin::ReadKeks(const AgentConfig& next) {
  return parts_.kek_loader.Load(KekSettingsOf(next));
}

void AgentAdmin::ApplyKeks(const AgentConfig& next, const KekRingRef& ring) {
  parts_.keys->SetKeks(ring, next.encryption.accept_plain_update);
}

void AgentAdmin::PrepareRestart() { parts_.hosts->BeginLeave(); }

void AgentAdmin::CancelCommands() {
  parts_.join_server->Stop();
  parts_.node_env.Stop();
  NodeInternals(*parts_.node).CancelWaits();
  parts_.step_threads.Stop();
  parts_.key_thread.Stop();
}

std::chrono::milliseconds AgentAdmin::DatabaseRoundTrip() const {
  if (parts_.database == nullptr) return {};
  return std::chrono::floor<std::chrono::milliseconds>(parts_.database->round_trip());
}

void AgentAdmin::StopDiscovery(bool remove) {
  if (parts_.discovery != nullptr) parts_.discovery->Stop(remove);
}

}  // namespace sotto
