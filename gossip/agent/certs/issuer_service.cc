#include "gossip/agent/certs/issuer_service.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/validity.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/issuer_announcement.h"
#include "gossip/agent/certs/issuer_files.h"
#include "gossip/agent/certs/renewal_rules.h"
#include "gossip/agent/certs/staged_ca.h"
#include "gossip/agent/events/change_report.h"
#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/findings/host.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSpreadTimeout{2};
// Some members never confirm. They get the record at their next TLS connection.
constexpr int kSpreadAttemptsMax = 3;
// A node that has a CA key or a renewed certificate checks those files at every tick. Other nodes
// check this often whether one has appeared.
constexpr Duration kFileCheckInterval = Duration::Seconds(30);
// A round that starts earlier would overlook members. The first round starts by itself.
constexpr Duration kFindMembersTime = Duration::Seconds(3);

bool CanReceiveKey(const IssuerFacts& facts, const IssuerEntry& receiver) {
  const MemberFacts* member = FindMember(facts, receiver);
  return member != nullptr && member->is_live();
}

}  // namespace

IssuerService::IssuerService(CertContext context, CertificateKeeper* keeper)
    : context_(std::move(context)),
      keeper_(*keeper),
      rounds_(context_,
              [this](const IssuerRounds::Report& report) {
                const MutexLock lock(mutex_);
                round_ = report;
              }),
      exchange_(context_, keeper, [this] { Maintain(); }),
      contact_(ReadIssuerContact(context_.state_dir)) {}

void IssuerService::Begin(AgentQueries* queries) {
  Maintain();
  exchange_.Serve(queries);
}

void IssuerService::Wake() {
  context_.wake(this);
  rounds_.Wake();
}

IssuerFacts IssuerService::ContactFacts() const {
  IssuerFacts facts;
  facts.trust = env_.Trust();
  const std::shared_ptr<const NodeView> view = env_.View();
  for (const IssuerEntry& issuer : Issuers(facts.trust->record())) {
    const MemberInfo* member = view->Find(issuer.name);
    if (member == nullptr) continue;
    facts.members[issuer.name].state = member->state;
  }
  facts.now_unix_s = env_.UnixS();
  facts.has_ca_key = has_ca_key_;
  const MutexLock lock(mutex_);
  facts.contact = contact_;
  return facts;
}

IssuerFacts IssuerService::Facts() const {
  IssuerFacts facts = ContactFacts();
  const std::shared_ptr<const NodeView> view = env_.View();
  std::map<std::string, CertificateRef> certificates = watched_.Get(
      view->set_hash, *facts.trust, facts.now_unix_s, [this] { return env_.MemberCertificates(); });
  certificates[context_.name] = keeper_.InUse()->certificate();
  const Instant now = env_.Now();
  for (const auto& [name, certificate] : certificates) {
    const MemberInfo* member = view->Find(name);
    if (member == nullptr) continue;
    facts.members[name] = {member->state, certificate, (now - member->since).millis() / 1'000};
  }
  facts.cluster = context_.cluster;
  facts.was_renewed = keeper_.UsesRenewed();
  facts.up_s = (now - started_).millis() / 1'000;
  const MutexLock lock(mutex_);
  facts.transfer_errors = transfer_errors_;
  return facts;
}

// Changes with everything that can create work for Maintain or for the rounds.
std::string IssuerService::Fingerprint() const {
  const int64_t now = env_.UnixS();
  std::string text =
      absl::StrCat(CertificateFilesStamp(context_.state_dir), env_.Trust()->generation(), " ",
                   IsValidAt(*keeper_.InUse()->certificate(), now));
  if (!has_ca_key_) return text;
  const IssuerFacts facts = Facts();
  for (const auto& [name, member] : facts.members) {
    if (!member.is_live() || member.certificate == nullptr) continue;
    if (NeedsRenewal(*member.certificate, now)) absl::StrAppend(&text, " ", name);
  }
  return text;
}

// Whether Maintain has failed, or the stored contact is out of date.
bool IssuerService::NeedsMaintenance() const {
  const IssuerFacts facts = ContactFacts();
  if (NextContact(facts) != facts.contact || !keeper_.Problem().ok()) return true;
  const MutexLock lock(mutex_);
  return !key_problem_.ok() || !renewal_problem_.ok() || !write_problem_.ok();
}

bool IssuerService::IsDue() {
  if (context_.is_evicted() || !env_.IsResponsive()) return false;
  return has_ca_key_ || spreads_left_ > 0 || keeper_.UsesRenewed() || env_.Now() >= next_check_ ||
         NeedsMaintenance();
}

bool IssuerService::Step() {
  if (context_.is_evicted()) return false;
  next_check_ = env_.Now() + kFileCheckInterval;
  const std::string former = std::exchange(fingerprint_, Fingerprint());
  if (fingerprint_ != former || NeedsMaintenance()) Maintain();
  if (fingerprint_ != former && env_.Now() - started_ > kFindMembersTime) rounds_.Wake();
  SpreadOwnEntry();
  if (has_ca_key_) SendToReceivers();
  return false;
}

void IssuerService::SpreadOwnEntry() {
  // A node cannot send queries before it has announced itself.
  if (spreads_left_ == 0 || !env_.View()->standing.announced) return;
  int left = --spreads_left_;
  const absl::StatusOr<RecordSpread> spread = env_.SpreadRecord("", kSpreadTimeout);
  // An entry that was made meanwhile keeps its attempts.
  if (spread.ok() && spread->pending.empty()) spreads_left_.compare_exchange_strong(left, 0);
}

void IssuerService::OnMemberAlive() {
  if (has_ca_key_) context_.wake(this);
}

void IssuerService::SendToReceivers() {
  for (const IssuerEntry& receiver : PendingIssuers(env_.Trust()->record())) {
    if (receiver.name == context_.name || !CanReceiveKey(Facts(), receiver)) continue;
    const auto issuer = context_.OpenIssuer();
    if (!issuer.ok() || CaKeyId(*issuer->credentials()->certificate()) != receiver.ca) continue;
    Transfer(*issuer, receiver).IgnoreError();  // reported as ISSUER_PENDING
  }
}

void IssuerService::Maintain() {
  const MutexLock maintaining(maintain_mutex_);
  keeper_.Repair();
  absl::Status written = FinishInstallingAuthority(context_.state_dir);
  const auto issuer = context_.OpenIssuer();
  const bool has_no_key = !MayHaveCaKey(context_.state_dir);
  const absl::Status renewed = issuer.ok() ? RenewOwn(*issuer) : absl::OkStatus();
  written.Update(Announce(issuer.ok() ? issuer->credentials().get() : nullptr));
  const bool is_listed =
      IsIssuer(env_.Trust()->record(), context_.name, AdmittedMs(*keeper_.InUse()->certificate()));
  {
    const MutexLock lock(mutex_);
    has_ca_key_ = issuer.ok();
    has_ca_key_file_ = !has_no_key;
    key_problem_ = has_no_key && !is_listed ? absl::OkStatus() : issuer.status();
    renewal_problem_ = renewed;
  }
  written.Update(StoreContact());
  const MutexLock lock(mutex_);
  write_problem_ = written;
}

// Returns the result of the write.
absl::Status IssuerService::Announce(const Credentials* authority) {
  const std::string withdrawal = authority == nullptr && !unwritten_withdrawal_.empty()
                                     ? unwritten_withdrawal_
                                     : ReadIssuerWithdrawal(context_.state_dir);
  const absl::StatusOr<Announcement> plan =
      PlanAnnouncement(authority, *keeper_.InUse()->certificate(), *env_.Trust(), withdrawal);
  // An RSA key signs certificates, but no entries. Such an issuer works without being listed.
  if (!plan.ok()) return absl::OkStatus();
  const absl::Status written = plan->withdrawal.empty()
                                   ? absl::OkStatus()
                                   : WriteIssuerWithdrawal(context_.state_dir, plan->withdrawal);
  // Without a stored withdrawal, the node would stay listed after losing its key.
  const bool can_withdraw =
      written.ok() || ReadIssuerWithdrawal(context_.state_dir) == plan->withdrawal;
  if (authority != nullptr) unwritten_withdrawal_ = can_withdraw ? "" : plan->withdrawal;
  const std::string& lines = can_withdraw ? plan->lines : plan->unconfirmed_lines;
  if (!lines.empty() && env_.MergeRecord(lines).ok()) {
    env_.Log({LogLevel::kInfo,
              authority != nullptr ? "issuer_announced" : "issuer_withdrawn",
              {{"node", context_.name}}});
    spreads_left_ = kSpreadAttemptsMax;
  }
  return written;
}

// Nobody hears a node whose certificate is not valid, not even the node itself.
absl::Status IssuerService::RenewOwn(const Issuer& issuer) {
  const Certificate& authority = *issuer.credentials()->certificate();
  const CertificateRef present = keeper_.InUse()->certificate();
  const int64_t now = env_.UnixS();
  if (IsValidAt(*present, now) || !ShouldRenew(authority, *present, now) ||
      IsOfVouchedMember(*present) || issuer.IsRevoked(*present, context_.cluster)) {
    return absl::OkStatus();
  }
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef renewed,
                         issuer.Renew({context_.cluster, CertificateRole::kNode, context_.name},
                                      *present, keeper_.Request(*present, true), now));
  // The keeper applies it through the daemon, and reports a failed write.
  keeper_.Take(renewed->der(), env_.Tls());
  return absl::OkStatus();
}

absl::Status IssuerService::StoreContact() {
  const IssuerContact next = NextContact(Facts());
  {
    const MutexLock lock(mutex_);
    if (std::exchange(contact_, next) == next && write_problem_.ok()) return absl::OkStatus();
  }
  return WriteIssuerContact(context_.state_dir, next);
}

absl::Status IssuerService::Transfer(const Issuer& issuer, const IssuerEntry& receiver) {
  const absl::Status status = exchange_.Send(issuer, receiver);
  const MutexLock lock(mutex_);
  if (status.ok()) {
    transfer_errors_.erase(receiver.name);
  } else {
    transfer_errors_[receiver.name] = std::string(status.message());
  }
  return status;
}

absl::StatusOr<IssuerEntry> IssuerService::AdmissionOf(const Issuer& issuer,
                                                       const std::string& name) const {
  CertificateRef certificate = env_.MemberCertificates()[name];
  if (certificate == nullptr && IsValidMemberName(name)) certificate = issuer.LastIssued(name);
  if (certificate == nullptr) {
    return AdvisedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                        absl::StrCat("this node knows no certificate of a member named \"", name,
                                     "\". Check the name, or start that member first"));
  }
  const TrustStoreRef trust = env_.Trust();
  const absl::Status verdict =
      trust->Verify(*certificate, {}, CertificateRole::kNode, kAnyTime).status();
  if (ErrorCode(verdict) == codes::kCertRevoked) return verdict;
  SOTTO_RETURN_IF_ERROR(CheckMayBecomeIssuer(trust->record(), name, *certificate));
  const CredentialsRef& authority = issuer.credentials();
  const std::string ca = CaKeyId(*authority->certificate());
  if (FindTrustedCa(*trust, ca) == nullptr || !authority->Sign(name).ok()) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kIssuerUnsupported,
                      "this CA cannot sign the cluster's list of hosts that hold the CA key, so "
                      "its key cannot be sent to another host");
  }
  return IssuerEntry{name, AdmittedMs(*certificate), ca, IssuerState::kPending};
}

absl::StatusOr<IssuerOutcome> IssuerService::Add(const std::string& name) {
  Maintain();
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, context_.RequireIssuer());
  if (name == context_.name) {
    env_.SpreadRecord("", kSpreadTimeout).status().IgnoreError();
    return IssuerOutcome{true, "", /*was_issuer=*/true};
  }
  SOTTO_ASSIGN_OR_RETURN(const IssuerEntry receiver, AdmissionOf(issuer, name));
  const std::optional<IssuerState> state = StateOf(receiver, env_.Trust()->record());
  if (state != IssuerState::kActive) {
    // A host that had the key stays marked as one that may have it.
    IssuerEntry wanted = receiver;
    if (state && state != IssuerState::kPending) wanted.state = IssuerState::kSent;
    SOTTO_RETURN_IF_ERROR(exchange_.Record(issuer, wanted));
  }
  const bool is_reachable = CanReceiveKey(Facts(), receiver);
  bool has_withdrawn = false;
  if (is_reachable) {
    const absl::Status status = Transfer(issuer, receiver);
    if (status.ok()) return IssuerOutcome{true, "", state == IssuerState::kActive};
    // Another command may already have replaced the withdrawal in the record.
    has_withdrawn = absl::IsAborted(status);
  }
  has_withdrawn |= StateOf(receiver, env_.Trust()->record()) == IssuerState::kWithdrawn;
  if (state == IssuerState::kActive || has_withdrawn) {
    // The entry may be stale. This makes the daemons retry until the host confirms.
    IssuerEntry wanted = receiver;
    wanted.state = IssuerState::kSent;
    SOTTO_RETURN_IF_ERROR(exchange_.Record(issuer, wanted));
    // Scripts repeat this command. Health shows the missing confirmation.
    if (!is_reachable && !has_withdrawn) return IssuerOutcome{true, "", /*was_issuer=*/true};
    if (is_reachable && has_withdrawn && Transfer(issuer, receiver).ok()) {
      return IssuerOutcome{true, ""};
    }
  }
  return IssuerOutcome{false, ExplainPending(Facts(), receiver)};
}

absl::Status IssuerService::CheckMayRemove(bool allow_last) {
  const TrustStoreRef trust = env_.Trust();
  if (IsRotatingCa(*trust) || StagedCa(context_.state_dir, CaChange::kPlanned).Exists() ||
      StagedCa(context_.state_dir, CaChange::kCompromised).Exists()) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kCaRotationPending,
                      "the CA key was not deleted, because a CA rotation is in progress");
  }
  // Without a stored withdrawal, the other issuers would send the key again after a restart.
  if (const MutexLock lock(mutex_); !write_problem_.ok()) {
    return WithContext(write_problem_, "the CA key was not deleted");
  }
  if (allow_last) return absl::OkStatus();
  const std::string ca = CaKeyId(*NewestCa(*trust));
  const IssuerFacts facts = Facts();
  for (const IssuerEntry& other : PossibleIssuers(trust->record())) {
    if (other.name == context_.name || !CanReceiveKey(facts, other)) continue;
    if (exchange_.KeepsKey(other.name, ca)) return absl::OkStatus();
  }
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kNoIssuer,
                      "the CA key was not deleted, because no other issuer confirmed that it keeps "
                      "the key. Start one, or run `sotto issuer add NAME`. If you have a copy of "
                      "the key and want no issuer, add --yes-last-issuer");
}

absl::StatusOr<bool> IssuerService::Remove(bool allow_last) {
  const MutexLock removing(remove_mutex_);
  // Two issuers that are removed at the same time must not rely on each other.
  exchange_.set_removing(true);
  const absl::Cleanup finish = [this] { exchange_.set_removing(false); };
  Maintain();
  const bool had_key = MayHaveCaKey(context_.state_dir);
  if (had_key) {
    SOTTO_RETURN_IF_ERROR(CheckMayRemove(allow_last));
    SOTTO_RETURN_IF_ERROR(DeleteAuthority(context_.state_dir));
    Maintain();
    ReportChange(env_, "deleted its CA key");
  }
  // A member that misses this gets the record at its next TLS connection.
  env_.SpreadRecord("", kSpreadTimeout).IgnoreError();
  const int64_t admitted_ms = AdmittedMs(*keeper_.InUse()->certificate());
  for (const IssuerEntry& entry : IssuerEntries(env_.Trust()->record())) {
    const bool is_own = entry.name == context_.name && entry.admitted_ms == admitted_ms;
    if (!is_own || entry.state > IssuerState::kActive) continue;
    return AdvisedError(
        absl::StatusCode::kFailedPrecondition, codes::kIssuerPending,
        absl::StrCat(
            "this node has no CA key now, but is still listed as an issuer. Run `sotto issuer add ",
            context_.name, "` on an issuer, then repeat this command"));
  }
  return had_key;
}

void IssuerService::Resign() {
  const MutexLock removing(remove_mutex_);
  exchange_.set_removing(true);
  if (!MayHaveCaKey(context_.state_dir)) return;
  Maintain();  // signs the withdrawal
  // If the key stays, the host stays listed as an issuer.
  if (!DeleteAuthority(context_.state_dir).ok()) return;
  Maintain();
  ReportChange(env_, "deleted its CA key");
  env_.SpreadRecord("", kSpreadTimeout).IgnoreError();
}

void IssuerService::MarkIssuers(std::vector<MemberCertificate>* members) const {
  const IssuerFacts facts = Facts();
  const auto names = [&](const std::vector<IssuerEntry>& issuers, const std::string& name) {
    return std::any_of(issuers.begin(), issuers.end(), [&](const IssuerEntry& one) {
      return one.name == name && FindMember(facts, one) != nullptr;
    });
  };
  const std::vector<IssuerEntry> active = Issuers(facts.trust->record());
  const std::vector<IssuerEntry> pending = PendingIssuers(facts.trust->record());
  for (MemberCertificate& member : *members) {
    const bool has_key = member.is_self ? facts.has_ca_key : names(active, member.member);
    member.ca_key = has_key ? "yes" : names(pending, member.member) ? "pending" : "no";
  }
}

void IssuerService::AddNotes(std::vector<HealthNote>* notes) const {
  for (HealthNote& note : FindIssuerWarnings(Facts())) notes->push_back(std::move(note));
  if (const absl::Status problem = keeper_.Problem(); !problem.ok()) {
    notes->push_back(findings::kRenewalUnusable.Note(problem.message()));
  }
  const MutexLock lock(mutex_);
  if (!round_.blocked_by.empty()) {
    notes->push_back(findings::kRenewalBlocked.Note(round_.blocked_by));
  }
  if (const absl::Status& failure = renewal_problem_.ok() ? round_.failure : renewal_problem_;
      !failure.ok()) {
    notes->push_back(findings::kSigningFailed.Note(failure.message()));
  }
  if (!key_problem_.ok()) {
    notes->push_back(
        findings::kIssuerUnusable.Note(key_problem_.message(), context_.name, context_.cluster));
  }
  if (!write_problem_.ok())
    notes->push_back(findings::kIssuerStateUnwritable.Note(write_problem_.message()));
}

}  // namespace sotto
