#include "store/agent/certs/issuer_service.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"
#include "store/certificates/issuer_announcement.h"
#include "store/certificates/issuer_files.h"
#include "store/certificates/renewal_rules.h"
#include "store/certificates/renewed_pair.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kSpreadTimeout{2};
constexpr int64_t kSecondNs = 1'000'000'000;

// Changes whenever the file, its owner or its mode does.
std::string StampOf(const std::string& path) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0) return "-";
  return absl::StrCat(info.st_ino, ":", info.st_ctim.tv_sec, ".", info.st_ctim.tv_nsec);
}

std::string MessageOf(const absl::Status& status) { return std::string(status.message()); }

absl::StatusOr<CredentialsRef> CredentialsOf(const Issuer& issuer) {
  return Credentials::FromPem(issuer.authority().certificate_pem, issuer.authority().key_pem);
}

// The pending issuers that this node could reach now.
std::vector<IssuerEntry> Receivers(const IssuerFacts& facts) {
  if (!facts.has_ca_key) return {};
  std::vector<IssuerEntry> pending = PendingIssuers(facts.trust->record());
  std::erase_if(pending, [&](const IssuerEntry& one) {
    const MemberFacts* member = FindMember(facts, one);
    return member == nullptr || !member->is_live() || member->is_earlier_release;
  });
  return pending;
}

}  // namespace

IssuerService::IssuerService(Options options)
    : options_(std::move(options)),
      started_ns_(SteadyNanos()),
      rounds_(options_.cluster, options_.state_dir, options_.node, options_.log),
      exchange_({options_.cluster, options_.name, options_.state_dir, options_.node,
                 options_.keeper, options_.log, [this] { Maintain(); }}),
      contact_(ReadIssuerContact(options_.state_dir)) {}

IssuerService::~IssuerService() {
  is_stopping_ = true;
  exchange_.Stop();
}

void IssuerService::Begin() {
  Maintain();
  exchange_.Serve(options_.queries);
}

IssuerFacts IssuerService::Facts() const {
  IssuerFacts facts;
  facts.trust = options_.node->Trust();
  std::map<std::string, CertificateRef> certificates = options_.node->MemberCertificates();
  const std::shared_ptr<const NodeView> view = options_.node->View();
  const int64_t now_ns = SteadyNanos();
  for (const MemberInfo& member : view->members) {
    facts.members[member.name] = {
        member.state,
        member.is_self ? options_.keeper->InUse()->certificate() : certificates[member.name],
        (now_ns - member.since.nanos()) / kSecondNs,
        !member.is_self && member.claims->software.empty()};
  }
  facts.was_renewed = options_.keeper->UsesRenewed();
  facts.up_s = (now_ns - started_ns_) / kSecondNs;
  facts.now_unix_s = UnixSeconds();
  const std::lock_guard lock(mutex_);
  facts.has_ca_key = has_ca_key_;
  facts.contact = contact_;
  facts.transfer_errors = transfer_errors_;
  return facts;
}

// Of everything that can create work, so that an idle daemon starts no thread.
std::string IssuerService::Fingerprint(const IssuerFacts& facts) const {
  const std::string directory = AuthorityFolderIn(options_.state_dir);
  const CredentialsRef own = options_.keeper->InUse();
  std::string text =
      absl::StrCat(StampOf(directory + "/ca.key"), " ", StampOf(directory + "/ca.crt"), " ",
                   StampOf(RenewedPairPath(options_.state_dir)), " ", facts.trust->generation(),
                   " ", IsValidAt(*own->certificate(), facts.now_unix_s), facts.has_ca_key);
  for (const auto& [name, member] : facts.members) {
    if (!facts.has_ca_key || !member.is_live() || member.certificate == nullptr) continue;
    if (NeedsRenewal(*member.certificate, facts.now_unix_s)) absl::StrAppend(&text, " ", name);
  }
  return text;
}

void IssuerService::Tick() {
  if (!is_working_ && options_.node->IsResponsive(std::chrono::milliseconds(500))) {
    const IssuerFacts facts = Facts();
    std::string fingerprint = Fingerprint(facts);
    // The first fingerprint is no news: the first round waits until members are found.
    const bool is_news = fingerprint != fingerprint_;
    if (is_news && !fingerprint_.empty()) rounds_.Wake();
    bool has_work = is_news || NextContact(facts) != facts.contact || !Receivers(facts).empty() ||
                    !options_.keeper->Problem().ok();
    {
      const std::lock_guard lock(mutex_);
      has_work = has_work || must_spread_ || !key_problem_.ok() || !renewal_problem_.ok() ||
                 !write_problem_.ok();
    }
    if (has_work) {
      is_working_ = true;
      if (worker_.Post([this] { Work(); })) {
        fingerprint_ = std::move(fingerprint);
      } else {
        is_working_ = false;
      }
    }
  }
  rounds_.Tick();
}

void IssuerService::Work() {
  Maintain();
  bool must_spread = false;
  {
    const std::lock_guard lock(mutex_);
    std::swap(must_spread, must_spread_);
  }
  // A member that misses this gets the record at its next TLS connection.
  if (must_spread) SpreadRecord(*options_.node, "", kSpreadTimeout).status().IgnoreError();
  SendToReceivers();
  is_working_ = false;
}

void IssuerService::OnMemberAlive(const std::string& name) {
  {
    const std::lock_guard lock(mutex_);
    if (!has_ca_key_) return;
  }
  // If no thread is available, the next Tick sends the key.
  std::ignore = worker_.Post([this, name] {
    if (is_stopping_) return;
    const std::vector<IssuerEntry> pending = PendingIssuers(options_.node->Trust()->record());
    if (std::ranges::find(pending, name, &IssuerEntry::name) != pending.end()) SendToReceivers();
  });
}

void IssuerService::SendToReceivers() {
  for (const IssuerEntry& receiver : Receivers(Facts())) {
    const auto issuer = Issuer::OpenTrusted(options_.state_dir, options_.node->Tls().ca_pem);
    if (is_stopping_ || !issuer.ok()) break;
    const CredentialsRef authority = CredentialsOf(*issuer).value_or(nullptr);
    if (authority == nullptr || CaKeyId(*authority->certificate()) != receiver.ca) continue;
    Transfer(*issuer, receiver).IgnoreError();  // reported as ISSUER_PENDING
  }
}

void IssuerService::Maintain() {
  const std::lock_guard maintaining(maintain_mutex_);
  options_.keeper->Repair();
  const auto issuer = Issuer::OpenTrusted(options_.state_dir, options_.node->Tls().ca_pem);
  const CredentialsRef authority = issuer.ok() ? CredentialsOf(*issuer).value_or(nullptr) : nullptr;
  const std::string key_file = AuthorityFolderIn(options_.state_dir) + "/ca.key";
  const bool has_no_key = access(key_file.c_str(), F_OK) != 0 && errno == ENOENT;
  const absl::Status renewed =
      authority == nullptr ? absl::OkStatus() : RenewOwn(*issuer, *authority->certificate());
  absl::Status written = Announce(authority.get());
  const bool is_listed = IsIssuer(options_.node->Trust()->record(), options_.name,
                                  AdmittedMs(*options_.keeper->InUse()->certificate()));
  {
    const std::lock_guard lock(mutex_);
    has_ca_key_ = authority != nullptr;
    key_problem_ = has_no_key && !is_listed ? absl::OkStatus() : issuer.status();
    renewal_problem_ = renewed;
  }
  written.Update(StoreContact());
  const std::lock_guard lock(mutex_);
  write_problem_ = written;
}

// Returns the result of the write.
absl::Status IssuerService::Announce(const Credentials* authority) {
  const absl::StatusOr<Announcement> plan =
      PlanAnnouncement(authority, *options_.keeper->InUse()->certificate(), *options_.node->Trust(),
                       ReadIssuerWithdrawal(options_.state_dir));
  // An RSA key signs certificates, but no entries. Such an issuer works without being listed.
  if (!plan.ok()) return absl::OkStatus();
  if (!plan->lines.empty() && options_.node->MergeRecord(plan->lines).ok()) {
    options_.log({LogLevel::kInfo,
                  authority != nullptr ? "issuer_announced" : "issuer_withdrawn",
                  {{"node", options_.name}}});
    const std::lock_guard lock(mutex_);
    must_spread_ = true;
  }
  if (plan->withdrawal.empty()) return absl::OkStatus();
  return WriteIssuerWithdrawal(options_.state_dir, plan->withdrawal);
}

// Nobody hears a node whose certificate is not valid, not even the node itself.
absl::Status IssuerService::RenewOwn(const Issuer& issuer, const Certificate& authority) {
  const CertificateRef present = options_.keeper->InUse()->certificate();
  const int64_t now = UnixSeconds();
  if (IsValidAt(*present, now) || !ShouldRenew(authority, *present, now) ||
      issuer.IsRevoked(*present, options_.cluster)) {
    return absl::OkStatus();
  }
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef renewed,
                         issuer.Renew({options_.cluster, CertificateRole::kNode, options_.name},
                                      *present, options_.keeper->Request(*present, true)));
  // The keeper applies it through the daemon, and reports a failed write.
  options_.keeper->Take(renewed->der(), options_.node->Tls());
  return absl::OkStatus();
}

absl::Status IssuerService::StoreContact() {
  const IssuerContact next = NextContact(Facts());
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(contact_, next) == next && write_problem_.ok()) return absl::OkStatus();
  }
  return WriteIssuerContact(options_.state_dir, next);
}

absl::Status IssuerService::Transfer(const Issuer& issuer, const IssuerEntry& receiver) {
  const absl::Status status = exchange_.Send(issuer, receiver);
  const std::lock_guard lock(mutex_);
  if (status.ok()) {
    transfer_errors_.erase(receiver.name);
  } else {
    transfer_errors_[receiver.name] = MessageOf(status);
  }
  return status;
}

absl::StatusOr<IssuerEntry> IssuerService::AdmissionOf(const Issuer& issuer,
                                                       const std::string& name) const {
  CertificateRef certificate = options_.node->MemberCertificates()[name];
  if (certificate == nullptr && IsValidMemberName(name)) certificate = issuer.LastIssued(name);
  if (certificate == nullptr) {
    return CodedError(absl::StatusCode::kNotFound, "MEMBER_UNKNOWN",
                      absl::StrCat("this node knows no certificate of a member named \"", name,
                                   "\". Check the name, or start that member first"));
  }
  const TrustStoreRef trust = options_.node->Trust();
  const absl::Status verdict =
      trust->Verify(*certificate, {}, CertificateRole::kNode, kAnyTime).status();
  if (ErrorCode(verdict) == "CERT_REVOKED") return verdict;
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef authority, CredentialsOf(issuer));
  const std::string ca = CaKeyId(*authority->certificate());
  if (FindTrustedCa(*trust, ca) == nullptr || !authority->Sign(name).ok()) {
    return CodedError(absl::StatusCode::kFailedPrecondition, "ISSUER_UNSUPPORTED",
                      "this CA cannot sign the cluster's list of hosts that hold the CA key, so "
                      "its key cannot be sent to another host");
  }
  return IssuerEntry{name, AdmittedMs(*certificate), ca, IssuerState::kPending};
}

absl::StatusOr<IssuerOutcome> IssuerService::Add(const std::string& name) {
  Maintain();
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer,
                         Issuer::Require(options_.state_dir, options_.node->Tls().ca_pem));
  if (name == options_.name) {
    SpreadRecord(*options_.node, "", kSpreadTimeout).status().IgnoreError();
    return IssuerOutcome{true, ""};
  }
  SOTTO_ASSIGN_OR_RETURN(const IssuerEntry receiver, AdmissionOf(issuer, name));
  const std::optional<IssuerState> state = StateOf(receiver, options_.node->Trust()->record());
  if (state != IssuerState::kActive) {
    // A host that had the key stays marked as one that may have it.
    IssuerEntry wanted = receiver;
    if (state && state != IssuerState::kPending) wanted.state = IssuerState::kSent;
    SOTTO_RETURN_IF_ERROR(exchange_.Record(issuer, wanted));
  }
  const IssuerFacts before = Facts();
  const MemberFacts* member = FindMember(before, receiver);
  const bool is_reachable = member != nullptr && member->is_live() && !member->is_earlier_release;
  if (is_reachable ? Transfer(issuer, receiver).ok() : state == IssuerState::kActive) {
    return IssuerOutcome{true, ""};
  }
  if (is_reachable && state == IssuerState::kActive) {
    // The entry may be stale. This makes the daemons retry until the host confirms.
    IssuerEntry wanted = receiver;
    wanted.state = IssuerState::kSent;
    SOTTO_RETURN_IF_ERROR(exchange_.Record(issuer, wanted));
  }
  return IssuerOutcome{false, ExplainPending(Facts(), receiver)};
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
  const auto warn = [notes](std::string code, std::string text) {
    notes->push_back({std::move(code), NoteLevel::kYellow, std::move(text)});
  };
  for (IssuerWarning& warning : FindIssuerWarnings(Facts())) {
    warn(std::move(warning.code), std::move(warning.text));
  }
  if (const absl::Status problem = options_.keeper->Problem(); !problem.ok()) {
    warn("RENEWAL_FAILED", MessageOf(problem));
  }
  const IssuerRounds::Report round = rounds_.LastRound();
  if (!round.blocked_by.empty()) {
    warn("RENEWAL_BLOCKED",
         absl::StrCat("no certificate is renewed under the new CA until every live member trusts "
                      "it. Waiting for ",
                      round.blocked_by,
                      ". Check that this host reaches it over TCP. If you changed the CA files by "
                      "hand, add the new CA to sync.tls.ca there and reload"));
  }
  const std::lock_guard lock(mutex_);
  if (const absl::Status& failure = renewal_problem_.ok() ? round.failure : renewal_problem_;
      !failure.ok()) {
    warn("RENEWAL_FAILED", absl::StrCat("this node could not sign a certificate, and will retry: ",
                                        MessageOf(failure)));
  }
  if (!key_problem_.ok()) {
    warn("ISSUER_UNUSABLE",
         absl::StrCat("this node cannot use its CA key: ", MessageOf(key_problem_),
                      ". Run `sotto issuer add ", options_.name,
                      "` on another host that has the CA key, or `sotto issuer add --replace "
                      "--recovery FILE` here"));
  }
  if (!write_problem_.ok()) warn("STATE_UNWRITABLE", MessageOf(write_problem_));
}

}  // namespace sotto
