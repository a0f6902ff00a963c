#include "cmd/sottod/node_backend.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "cmd/sottod/admin/health.h"
#include "store/agent/certs/certificate_summary.h"
#include "store/agent/eviction/evictor.h"
#include "cmd/sottod/process.h"
#include "store/agent/diagnostics/reverse_ping.h"
#include "store/agent/eviction/token_revocation.h"
#include "cmd/version.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/ask_and_wait.h"
#include "store/certificates/certificate_keeper.h"
#include "store/enroll/join_server.h"
#include "store/files/file_rules.h"
#include "store/schema.h"

namespace sotto {
namespace {

constexpr std::chrono::milliseconds kNodePatience = std::chrono::seconds(2);

// Two authorities of a cluster have one name: " 9f3c21aa", as `sotto certs ls -o wide` begins their
// SHA-256. Empty where there is one, or none has signed it itself.
std::string MarkOfSigner(const Certificate& certificate,
                         const std::vector<CertificateRef>& authorities) {
  const CertificateRef signer =
      authorities.size() < 2 ? nullptr : SignerOf(certificate, authorities);
  if (signer == nullptr) return {};
  const std::string name = AuthorityName(*signer).substr(0, 4);
  return absl::StrCat(" ", absl::BytesToHexString(absl::string_view(name)));
}

StoreSummary SummarizeStore(const std::string& url, const KeyReport& report) {
  StoreSummary out;
  out.url = url;
  out.ok = report.status.ok();
  if (!out.ok) {
    out.code = ErrorCode(report.status);
    if (out.code.empty()) out.code = "DB_UNAVAILABLE";
    out.message = std::string(report.status.message());
  }
  if (report.last_read_ms != 0) {
    out.last_read_s_ago =
        std::max(0.0, static_cast<double>(UnixMillis() - report.last_read_ms) / 1e3);
  }
  if (report.read_time.count() > 0) {
    out.read_ms = std::chrono::duration<double, std::milli>(report.read_time).count();
  }
  return out;
}

}  // namespace

NodeBackend::NodeBackend(Parts parts, ConfigSources sources, ConfigResult started, TlsFiles files)
    : parts_(std::move(parts)),
      config_(started.config),
      started_ns_(SteadyNanos()),
      kek_loader_(parts_.kek_loader),
      reloader_(std::move(sources), std::move(started), std::move(files),
                parts_.keeper->agent().policy().keks, this),
      tags_(config_.node.tags),
      certificates_(parts_.certificates) {}

NodeBackend::~NodeBackend() = default;

DaemonSnapshot NodeBackend::Look() const {
  DaemonSnapshot out;
  out.cluster = config_.node.cluster;
  out.node = config_.node.name;
  out.version = std::string(kVersion);
  out.pid = static_cast<int>(getpid());
  out.view = parts_.node->View();
  const int64_t now_ns = SteadyNanos();
  out.up_s = static_cast<double>((now_ns - started_ns_) / 1'000'000) / 1000;
  out.unix_ms = UnixMillis();
  out.now = Instant::FromNanos(now_ns);
  out.lasting_notes = parts_.lasting_notes;
  out.is_first_node = parts_.is_first_node;
  const KeyReport report = parts_.keeper->Report();
  out.store = SummarizeStore(parts_.store_url, report);
  const NodeKeys ring = parts_.keeper->agent().ring();
  for (const NodeKey& key : ring.keys) {
    out.keys.push_back({key.key->id(), key.key->algorithm(), key.key->generation(),
                        key.key->id() == ring.sealing ? report.kek : ""});
  }
  AddDiscoveryNote(&out);
  for (HealthNote& note : parts_.eviction_guard->Notes()) {
    out.lasting_notes.push_back(std::move(note));
  }
  for (HealthNote& note : parts_.ca->Notes()) out.lasting_notes.push_back(std::move(note));
  for (HealthNote& note :
       FindLostAddresses(out.view->advertised, interfaces_, LookAtThisHost().addresses)) {
    out.lasting_notes.push_back(std::move(note));
  }
  if (const uint64_t lost = parts_.log->lost(); lost > 0) {
    out.lasting_notes.push_back(
        {"LOG_LINES_LOST", NoteLevel::kYellow,
         absl::StrCat(
             lost,
             " log lines were dropped because the log reader was too slow or the disk was full")});
  }
  if (parts_.flapping) out.flapping = parts_.flapping();
  out.handlers = parts_.handlers->Stats();
  out.show_dead = config_.gossip.protocol.show_dead;
  out.show_left = config_.gossip.protocol.show_left;
  const int64_t trouble_ns = parts_.key_trouble_ns->load(std::memory_order_relaxed);
  if (trouble_ns != 0) out.key_trouble_s_ago = static_cast<double>(now_ns - trouble_ns) / 1e9;
  std::lock_guard lock(mutex_);
  out.certificates = certificates_;
  AddKeyNotes(report, &out);
  if (!reload_refusal_.empty()) {
    out.lasting_notes.push_back(
        {"RELOAD_FAILED", NoteLevel::kYellow,
         absl::StrCat(
             "the last reload was rejected, so the previous configuration is still in use: ",
             reload_refusal_)});
  }
  if (!pending_restart_.empty()) {
    out.lasting_notes.push_back(
        {"RESTART_NEEDED", NoteLevel::kYellow,
         absl::StrCat("restart sottod to apply these changed settings: ", pending_restart_)});
  }
  return out;
}

void NodeBackend::AddDiscoveryNote(DaemonSnapshot* out) const {
  // A database that is away is told of already.
  if (parts_.discovery == nullptr || !out->store.ok) return;
  const absl::Status status = parts_.discovery->Report();
  if (status.ok()) return;
  std::string text =
      absl::StrCat("peer discovery through the database is failing: ", Describe(status));
  if (IsNotAllowed(status)) {
    absl::StrAppend(&text, "; grant the database user SELECT, INSERT, UPDATE and DELETE on ",
                    "ClusterDiscovery, or set discovery.enabled = false");
  }
  out->lasting_notes.push_back({"DISCOVERY_FAILED", NoteLevel::kYellow, std::move(text)});
}

// Under mutex_.
void NodeBackend::AddKeyNotes(const KeyReport& report, DaemonSnapshot* out) const {
  if (report.from_cache) {
    out->lasting_notes.push_back({"KEY_FROM_CACHE", NoteLevel::kYellow,
                                  "this node started with its cached keys and has not been able to "
                                  "read the database since"});
  } else if (report.kek.empty() && parts_.keeper->agent().policy().keks != nullptr) {
    out->lasting_notes.push_back({"KEY_PLAIN", NoteLevel::kYellow,
                                  "the cluster key is stored unencrypted in the database, although "
                                  "this node has a key-encryption key"});
  }
  out->unmet = report.unmet;
  const bool has_said = std::any_of(out->unmet.begin(), out->unmet.end(), [](const Unmet& one) {
    return one.code == "STATE_UNWRITABLE";
  });
  if (!out->view->record_status.ok() && !has_said) {
    out->unmet.push_back(StateNotWritten(out->node, out->view->record_status));
  }
  for (const Unmet& unmet : out->unmet) {
    out->lasting_notes.push_back({unmet.code, NoteLevel::kYellow, unmet.message});
  }
  if (!report.blocked.ok()) {
    out->lasting_notes.push_back({ErrorCode(report.blocked),
                                  report.by_design ? NoteLevel::kNote : NoteLevel::kYellow,
                                  std::string(report.blocked.message())});
  }
  if (!report.remark.ok()) {
    out->lasting_notes.push_back(
        {ErrorCode(report.remark), NoteLevel::kYellow, std::string(report.remark.message())});
  }
}

DaemonSnapshot NodeBackend::Snapshot() const {
  DaemonSnapshot out = Look();
  if (!parts_.node->IsResponsive(kNodePatience)) {
    out.lasting_notes.push_back(
        {"NODE_UNRESPONSIVE", NoteLevel::kRed, "the protocol loop has not responded for 2 s"});
    std::lock_guard lock(mutex_);
    out.stats = last_stats_;
    out.refusals = last_refusals_;
    return out;
  }
  parts_.issuers->AddNotes(&out.lasting_notes);
  out.stats = parts_.node->Stats();
  out.refusals = parts_.node->Refusals();
  std::lock_guard lock(mutex_);
  last_stats_ = out.stats;
  last_refusals_ = out.refusals;
  return out;
}

std::vector<Tag> NodeBackend::Tags() const {
  std::lock_guard lock(mutex_);
  return tags_;
}

absl::StatusOr<int> NodeBackend::Join(const std::vector<std::string>& contacts,
                                      std::chrono::milliseconds timeout) {
  return parts_.node->Join(contacts, timeout);
}

absl::StatusOr<bool> NodeBackend::Leave(std::chrono::milliseconds timeout) {
  // Written down first: whatever happens during the goodbye, this node does not come back by
  // itself.
  parts_.peers->MarkLeft(true);
  const absl::Status status = parts_.node->Leave(timeout);
  const bool unheard = absl::IsDeadlineExceeded(status);
  if (!status.ok() && !unheard) {
    parts_.peers->MarkLeft(false);
    return status;
  }
  // While this file exists, sottod.service does not start at boot. The next start deletes it.
  const absl::Status marked = config_.gossip.rejoin_after_leave
                                  ? absl::OkStatus()
                                  : AtomicWrite(config_.node.state_dir + "/left", "", 0600);
  if (!marked.ok()) {
    parts_.log->Write({LogLevel::kWarn,
                       "leave_not_recorded",
                       {{"code", ErrorCode(marked)}, {"message", std::string(marked.message())}}});
  }
  // Nobody waits for a key of who is gone for good. The answer does not wait for a database.
  const absl::Status forgotten = parts_.keeper->reconciler().GiveUpRow();
  if (!forgotten.ok()) {
    parts_.log->Write(
        {LogLevel::kWarn,
         "key_row_not_removed",
         {{"code", ErrorCode(forgotten)}, {"message", std::string(forgotten.message())}}});
  }
  parts_.on_left();
  return !unheard;
}

absl::Status NodeBackend::Forget(std::string_view name) {
  const absl::Status status = parts_.node->Forget(name);
  // One whom gossip no longer knows may still have a row that keeps a key in use.
  if (!status.ok() && ErrorCode(status) != "MEMBER_UNKNOWN") return status;
  const absl::StatusOr<bool> had_row = parts_.keeper->reconciler().Forget(std::string(name));
  const bool was_awaited = parts_.ca->Forget(name);
  if (!status.ok()) return was_awaited || (had_row.ok() && *had_row) ? absl::OkStatus() : status;
  if (!had_row.ok()) {
    return WithContext(had_row.status(),
                       absl::StrCat("the member ", std::string(name),
                                    " was removed from the member list but is still in the "
                                    "database; run `sotto forget` for it again"));
  }
  return absl::OkStatus();
}

absl::StatusOr<EvictOutcome> NodeBackend::Evict(const EvictOrder& order) {
  // Notes the host's group token while its certificate is still known. A failure is reported below.
  parts_.join_server->Reconcile().IgnoreError();
  SOTTO_ASSIGN_OR_RETURN(EvictOutcome outcome,
                         sotto::Evict(*parts_.node, *parts_.keeper, config_.node.state_dir, order));
  if (!config_.encryption.kek.empty()) outcome.still_knows.emplace_back("encryption.kek");
  if (!config_.store.password.empty() || !config_.store.password_file.empty()) {
    outcome.still_knows.emplace_back("store.password");
  }
  if (order.access_removed) return outcome;
  const TokenRevocation tokens =
      AskTokenRevocation(*parts_.node, order.name, std::chrono::seconds(1));
  outcome.ended_invitations = tokens.tokens;
  outcome.admitted_hosts = tokens.admitted;
  outcome.admitted_hosts_truncated = tokens.admitted_omitted > 0;
  outcome.issuers_pending = tokens.pending;
  for (const auto& [issuer, code] : tokens.failed) outcome.issuers_pending.push_back(issuer);
  if (order.check) return outcome;
  // The eviction stands even if a step below fails, so a failure is only logged.
  const absl::Status forgotten = Forget(order.name);
  if (!forgotten.ok() && ErrorCode(forgotten) != "MEMBER_UNKNOWN") {
    parts_.log->Write({LogLevel::kWarn,
                       "evicted_not_forgotten",
                       {{"member", order.name},
                        {"code", ErrorCode(forgotten)},
                        {"message", std::string(forgotten.message())}}});
  }
  const absl::Status told = parts_.node->SendEvent(kEvictedEvent, order.name, /*coalesce=*/false);
  if (!told.ok()) {
    parts_.log->Write({LogLevel::kInfo, "eviction_no_event", {{"code", ErrorCode(told)}}});
  }
  return outcome;
}

absl::StatusOr<std::vector<Tag>> NodeBackend::ChangeTags(const std::vector<Tag>& set,
                                                         const std::vector<std::string>& unset) {
  std::lock_guard change(change_mutex_);
  std::vector<Tag> tags = Tags();
  const auto drop = [&](const std::string& key) {
    std::erase_if(tags, [&](const Tag& tag) { return tag.key == key; });
  };
  for (const std::string& key : unset) drop(key);
  for (const Tag& tag : set) {
    drop(tag.key);
    tags.push_back(tag);
  }
  std::sort(tags.begin(), tags.end());
  SOTTO_RETURN_IF_ERROR(ApplyTags(tags));
  return tags;
}

absl::StatusOr<ReloadSummary> NodeBackend::Reload() {
  parts_.before_reload();
  std::lock_guard change(change_mutex_);
  NotifyReloading();
  const absl::StatusOr<ReloadSummary> result = reloader_.Run();
  NotifyReady();
  // A log file that was moved aside is opened anew, whatever became of the rest.
  if (const absl::Status status = parts_.log->Reopen(); !status.ok()) {
    parts_.log->Write({LogLevel::kWarn,
                       "log_not_reopened",
                       {{"code", ErrorCode(status)}, {"message", std::string(status.message())}}});
  }
  LogReload(result);
  std::lock_guard lock(mutex_);
  if (result.ok()) pending_restart_ = absl::StrJoin(result->needs_restart, ", ");
  reload_refusal_ =
      result.ok() ? ""
                  : absl::StrReplaceAll(std::string(result.status().message()), {{"\n", "; "}});
  return result;
}

absl::StatusOr<std::string> NodeBackend::Invite(const InviteParams& params) {
  SOTTO_RETURN_IF_ERROR(parts_.ca->CheckNotExpired());
  SOTTO_ASSIGN_OR_RETURN(const InviteToken token, parts_.join_server->Invite(params));
  return ToString(token);
}

absl::StatusOr<size_t> NodeBackend::EndInvitations() {
  return parts_.join_server->EndInvitations();
}

absl::StatusOr<std::vector<TokenInfo>> NodeBackend::ListTokens() {
  return parts_.join_server->ListTokens();
}

absl::StatusOr<UnconfirmedIssuers> NodeBackend::RevokeToken(const std::string& id) {
  return parts_.join_server->RevokeToken(id);
}

absl::Status NodeBackend::ReloadTlsFiles() {
  const std::lock_guard change(change_mutex_);
  return reloader_.RunTls();
}

absl::Status NodeBackend::UseRenewed() {
  const std::lock_guard change(change_mutex_);
  SOTTO_RETURN_IF_ERROR(reloader_.RunTls());
  const int64_t end = parts_.node->View()->certificate_not_after_unix_s;
  parts_.log->Write({LogLevel::kInfo,
                     "certificate_renewed",
                     {{"days", absl::StrCat((end - UnixSeconds()) / 86'400)}}});
  return absl::OkStatus();
}

void NodeBackend::LogReload(const absl::StatusOr<ReloadSummary>& result) {
  if (!result.ok()) {
    parts_.log->Write({LogLevel::kError,
                       "reload_refused",
                       {{"code", ErrorCode(result.status())},
                        {"message", std::string(result.status().message())}}});
    return;
  }
  LogRecord record{
      result->needs_restart.empty() ? LogLevel::kInfo : LogLevel::kWarn,
      "reloaded",
      {{"applied", result->applied.empty() ? "none" : absl::StrJoin(result->applied, ",")}}};
  if (!result->needs_restart.empty()) {
    record.fields.emplace_back("needs_restart", absl::StrJoin(result->needs_restart, ","));
  }
  parts_.log->Write(record);
}

absl::Status NodeBackend::SendEvent(const EventParams& params) {
  // Without coalescing, members would take an event of these names for sottod's own.
  const bool has_own_name = params.name == kAdmittedEvent || params.name == kEvictedEvent;
  return parts_.node->SendEvent(params.name, params.payload, params.coalesce || has_own_name);
}

absl::Status NodeBackend::Query(const QueryParams& params, QueryReplyCallback on_reply,
                                QueryEndCallback on_end) {
  return parts_.node->Query(params, std::move(on_reply), std::move(on_end)).status();
}

absl::StatusOr<PingResult> NodeBackend::Ping(std::string_view member,
                                             std::chrono::milliseconds timeout) {
  return parts_.node->Ping(member, timeout);
}

absl::StatusOr<PingResult> NodeBackend::ReversePing(std::string_view member,
                                                    std::chrono::milliseconds timeout) {
  return AskForReversePing(*parts_.node, member, timeout);
}

absl::StatusOr<Duration> NodeBackend::Rtt(std::string_view a, std::string_view b) {
  return parts_.node->Rtt(a, b);
}

absl::StatusOr<ReachReport> NodeBackend::Reach(std::chrono::milliseconds timeout) {
  std::vector<std::string> living;
  const std::shared_ptr<const NodeView> view = parts_.node->View();
  for (const MemberInfo& member : view->members) {
    if (member.state <= MemberState::kSuspect) living.push_back(member.name);
  }
  QueryParams params;
  params.name = "_sotto/reach";
  params.timeout = timeout;
  std::vector<QueryReply> answers;
  SOTTO_RETURN_IF_ERROR(AskAndWait(*parts_.node, std::move(params),
                                   [&](const QueryReply& reply) { answers.push_back(reply); }));
  return ReadReach(std::move(living), answers);
}

std::vector<SuspicionCase> NodeBackend::Cases(std::string_view member) {
  return parts_.node->CasesOf(member);
}

std::vector<MemberCertificate> NodeBackend::MemberCertificates() {
  const std::map<std::string, CertificateRef> certificates = parts_.node->MemberCertificates();
  const std::shared_ptr<const NodeView> view = parts_.node->View();
  const std::vector<CertificateRef> authorities =
      Certificate::AllFromPem(parts_.node->Tls().ca_pem).value_or(std::vector<CertificateRef>());
  std::vector<MemberCertificate> out;
  for (const MemberInfo& member : view->members) {
    const auto own = certificates.find(member.name);
    if (own == certificates.end() || member.state == MemberState::kForgotten) continue;
    CertificateSummary summary = Summarize("node", *own->second);
    summary.issuer += MarkOfSigner(*own->second, authorities);
    out.push_back({member.name, member.state, member.is_self, std::move(summary),
                   RenewalDueAt(*own->second)});
  }
  parts_.issuers->MarkIssuers(&out);
  return out;
}

absl::StatusOr<IssuerOutcome> NodeBackend::AddIssuer(const std::string& name) {
  return parts_.issuers->Add(name);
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
    if (ErrorCode(outcome) == "NOT_PERMITTED") record.level = LogLevel::kWarn;
    record.fields.emplace_back("code", ErrorCode(outcome));
  }
  parts_.log->Write(record);
}

absl::Status NodeBackend::ApplyTls(const TlsFiles& files) {
  // The node's record may have changed the CAs since it was last stored.
  TlsFiles current = files;
  current.evicted += "\n" + parts_.node->Tls().evicted;
  absl::StatusOr<std::vector<CertificateSummary>> certificates =
      SummarizeCertificates(current, config_.node.cluster);
  WipeText(&current.key_pem);
  SOTTO_RETURN_IF_ERROR(certificates.status());
  SOTTO_RETURN_IF_ERROR(parts_.node->ReloadTls(ToMaterial(files)));
  // In this order, a concurrent repair cannot store the former pair in place of the new one.
  parts_.certificate_keeper->SetInUse(files.cert_pem, files.key_pem);
  parts_.certificate_keeper->SetConfigured(files.configured);
  std::lock_guard lock(mutex_);
  certificates_ = *std::move(certificates);
  return absl::OkStatus();
}

absl::Status NodeBackend::ApplyTags(const std::vector<Tag>& tags) {
  SOTTO_RETURN_IF_ERROR(parts_.node->SetTags(tags));
  parts_.handlers->SetTags(tags);
  std::lock_guard lock(mutex_);
  tags_ = tags;
  return absl::OkStatus();
}

void NodeBackend::ApplyLogLevel(LogLevel level) { parts_.log->set_level(level); }

absl::StatusOr<KekRingRef> NodeBackend::ReadKeks(const Config& config) {
  return kek_loader_.Load(KekSettingsOf(config));
}

void NodeBackend::ApplyKeks(const Config& config, const KekRingRef& keks) {
  parts_.keeper->agent().SetKeks(keks, config.encryption.accept_plain_update);
  parts_.key_cache->SetKeks(UsesKeyCache(config_) ? keks : nullptr);
  parts_.keeper->Wake(KeyWake::kNow);
}

void NodeBackend::ApplyHandlers(const std::vector<HandlerConfig>& handlers) {
  parts_.handlers->Replace(handlers);
}

}  // namespace sotto
