#include "gossip/agent/certs/ca_rotator.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/limited_groups.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/issuer_list.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/spread_record.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"

namespace sotto {
namespace {

constexpr std::chrono::seconds kAskWithin{2};
constexpr Duration kRoundPause = Duration::Seconds(2);
// The views of a busy cluster may never be equal. Syncs repair a missed update within this time.
constexpr Duration kCompareViewsMax = Duration::Seconds(90);

absl::Status RotationRefused(const std::string& why) {
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kCaRotationRefused, why);
}

bool IsNewest(const Credentials& ca, const TrustStore& trust) {
  return ca.certificate()->der() == NewestCa(trust)->der();
}

bool IsCaStored(const CertContext& context, const std::string& fingerprint) {
  const std::string line = context.env->Trust()->record().LineOf("ca-new", fingerprint);
  return HasStoredCaEntries(context.state_dir, line);
}

}  // namespace

// Until the record with the new CA is stored, only the staged key shows that a rotation has begun.
// If the write fails or hangs, the next step still continues from that key.
void AwaitStoredCa(const CertContext& context, const std::string& fingerprint) {
  const Instant end = context.env->Now() + Duration::Seconds(2);
  while (!IsCaStored(context, fingerprint)) {
    if (!context.env->View()->record_status.ok() || context.env->Now() >= end) return;
    if (!context.env->Sleep(std::chrono::milliseconds(10))) return;
  }
}

CaRotator::CaRotator(CertContext context, AdmittedHosts* admitted, std::function<void()> renew_soon)
    : context_(std::move(context)),
      admitted_(*admitted),
      renew_soon_(std::move(renew_soon)),
      staged_(context_.state_dir, CaChange::kPlanned) {}

absl::StatusOr<CredentialsRef> CaRotator::OwnCa() const {
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, context_.RequireIssuer());
  return issuer.credentials();
}

bool CaRotator::HasNewestKey() const {
  const TrustStoreRef trust = env_.Trust();
  const absl::StatusOr<CredentialsRef> staged = staged_.Read();
  const absl::StatusOr<CredentialsRef> installed = OwnCa();
  return (staged.ok() && IsNewest(**staged, *trust)) ||
         (installed.ok() && IsNewest(**installed, *trust));
}

absl::Status CaRotator::CheckBegin(const CaHosts& hosts) const {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef ca, OwnCa());
  const Certificate& own = *ca->certificate();
  if (!own.IsSelfIssued()) {
    return RotationRefused(
        "this host signs certificates with an intermediate CA. Replace it at the CA that issued "
        "it");
  }
  if (own.not_after_unix_s() <= env_.UnixS()) {
    return RotationRefused(
        "the CA has expired, so members can no longer connect. If this host's clock is right, run "
        "sotto ca rotate --compromised and rejoin each host");
  }
  std::vector<std::string> earlier;
  for (const auto& [name, host] : hosts) {
    if (host.lacks_capabilities) earlier.push_back(name);
    if (host.is_live && host.certificate && IsVouched(*host.certificate)) {
      return RotationRefused(name +
                             " has a company certificate, which no issuer can renew. Change the CA "
                             "manually: docs/certificates.md");
    }
  }
  if (earlier.empty()) return absl::OkStatus();
  return RotationRefused(absl::StrCat(
      "members of an unsupported release may not follow a CA rotation: ",
      absl::StrJoin(earlier, ", "), ". Upgrade them, or stop them and run sotto forget"));
}

absl::Status CaRotator::Begin(const PemPair& successor) {
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                         Certificate::FromPem(successor.certificate_pem));
  if (absl::Status written = staged_.Write(successor); !written.ok()) {
    // If only the directory's flush failed, the next step would use the file all the same.
    const absl::StatusOr<CredentialsRef> staged = staged_.Read();
    if (!staged.ok() || (*staged)->certificate()->der() != certificate->der()) return written;
  }
  const absl::Status status = Introduce(*certificate);
  if (!status.ok()) staged_.Discard();
  return status;
}

absl::Status CaRotator::Introduce(const Certificate& successor) {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef ca, OwnCa());
  SOTTO_ASSIGN_OR_RETURN(const std::string lines, SignSuccession(*ca, *env_.Trust(), successor));
  return env_.MergeRecord(lines);
}

absl::Status CaRotator::LockOut(const std::vector<std::string>& names) {
  if (names.empty()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef ca, OwnCa());
  const TrustStoreRef trust = env_.Trust();
  std::string lines;
  for (const std::string& name : names) {
    SOTTO_ASSIGN_OR_RETURN(const std::string line, SignLockOut(*ca, *trust, name));
    lines += line;
  }
  return env_.MergeRecord(lines);
}

absl::Status CaRotator::Continue(const CaHosts& hosts) {
  lagging_.clear();
  if (staged_.Exists()) SOTTO_RETURN_IF_ERROR(ContinueStaged());
  if (!IsRotatingCa(*env_.Trust())) {
    compare_until_ = Instant::Never();
    if (is_retiring_) {
      SOTTO_ASSIGN_OR_RETURN(const bool is_stored, Spread());
      is_retiring_ = !is_stored;
    }
    return absl::OkStatus();
  }
  const absl::StatusOr<CredentialsRef> ca = OwnCa();
  if (!ca.ok() || !IsNewest(**ca, *env_.Trust())) return absl::OkStatus();
  // Another issuer may retire the old CA first. This one must still wait for the confirmations.
  is_retiring_ = true;

  SOTTO_ASSIGN_OR_RETURN(const std::vector<std::string> keyless, CarryIssuers(**ca, hosts));
  SOTTO_RETURN_IF_ERROR(SignAgain(**ca));
  const TrustStoreRef trust = env_.Trust();
  const std::vector<CaStatus::Host> steps = CaSteps(*trust, hosts);
  const auto count = [&](CaStep step) {
    return std::count_if(steps.begin(), steps.end(), [&](auto& host) { return host.step == step; });
  };
  // An issuer with the old key could still sign an eviction, which the retirement would then drop.
  const bool are_renewed =
      keyless.empty() && count(CaStep::kDone) + count(CaStep::kLockedOut) == std::ssize(steps);
  if (!are_renewed) compare_until_ = Instant::Never();
  const bool is_ready = are_renewed && HaveRenewalsSpread(hosts);
  // Queries are rate limited, and the renewals need most of them.
  if (is_ready || trust->record().Digest() != stored_digest_) {
    SOTTO_RETURN_IF_ERROR(Spread().status());
  }
  for (const std::string& name : keyless) {
    lagging_[name] = hosts.at(name).is_live ? CaStep::kNeedsKey : CaStep::kDown;
  }
  const auto now = env_.Now();
  if ((count(CaStep::kRenewing) > 0 || !keyless.empty()) && now >= next_round_) {
    next_round_ = now + kRoundPause;
    renew_soon_();
  }
  if (!is_ready || !lagging_.empty() || !HasAllAdmitted(hosts)) return absl::OkStatus();
  // A line that arrived in the meantime may have only the old CA's signature.
  if (env_.Trust()->record().Digest() != trust->record().Digest()) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string lines, SignRetirement(**ca, *trust));
  SOTTO_RETURN_IF_ERROR(env_.MergeRecord(lines));
  return Spread().status();
}

bool CaRotator::HasAllAdmitted(const CaHosts& hosts) {
  for (const std::string& issuer : admitted_.Collect()) lagging_[issuer] = CaStep::kStoring;
  const std::string newest = CaFingerprint(*NewestCa(*env_.Trust()));
  const auto is_covered = [&](const Roster::Newcomer& host) {
    return host.ca == newest || hosts.contains(host.name);
  };
  if (!lagging_.empty() || !std::ranges::all_of(admitted_.List(), is_covered)) return false;
  // A host that has connected during this step is no longer a newcomer.
  const std::shared_ptr<const NodeView> view = env_.View();
  const std::map<std::string, CertificateRef> certificates = env_.MemberCertificates();
  return std::ranges::all_of(view->members, [&](const MemberInfo& member) {
    const auto used = certificates.find(member.name);
    if (!IsLiving(member.state) || used == certificates.end() || hosts.contains(member.name))
      return true;
    const CertificateRef signer = SignerOf(*used->second, env_.Trust()->authorities());
    return signer != nullptr && CaFingerprint(*signer) == newest;
  });
}

// Gossip can miss a member, which then still holds statements under old certificates. After the
// retirement, it would declare their signers dead and drop their services.
bool CaRotator::HaveRenewalsSpread(const CaHosts& hosts) {
  if (compare_until_ == Instant::Never()) {
    compare_until_ = env_.Now() + kCompareViewsMax;
    views_.clear();
    confirmed_.clear();  // until now, a member could still get a line from the old CA
  }
  if (env_.Now() >= compare_until_) return true;
  AgentEnv::Answers answers =
      env_.AskAgents(kViewTopic, "", {}, kAskWithin).value_or(AgentEnv::Answers());
  answers.merge(views_);  // if an answer is lost, the earlier one counts
  views_ = std::move(answers);
  std::set<std::string> views;
  for (const auto& [name, host] : hosts) {
    if (!host.is_live) continue;
    const auto answer = views_.find(name);
    if (answer == views_.end()) {
      lagging_[name] = CaStep::kStoring;
      continue;
    }
    if (!answer->second.empty()) views.insert(answer->second);  // a bare Node sends none
  }
  if (!lagging_.empty() || views.size() > 1) return false;
  compare_until_ = env_.Now();
  return true;
}

// Overwrites the old CA's key once the stored record introduces the new CA.
absl::Status CaRotator::ContinueStaged() {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef staged, staged_.Read());
  const std::string fingerprint = CaFingerprint(*staged->certificate());
  if (FindCa(*env_.Trust(), fingerprint) == nullptr) {
    // The daemon stopped before it stored the record, or another rotation has finished since.
    const bool is_superseded = !IsYoungest(*staged->certificate(), env_.Trust()->authorities()) ||
                               ErrorCode(OwnCa().status()) == codes::kIssuerNotTrusted;
    if (is_superseded) {
      staged_.Discard();
      return absl::OkStatus();
    }
    SOTTO_RETURN_IF_ERROR(Introduce(*staged->certificate()));
  }
  if (!IsNewest(*staged, *env_.Trust())) {
    staged_.Discard();  // a concurrent rotation has won
    return absl::OkStatus();
  }
  SOTTO_RETURN_IF_ERROR(SignAgain(*staged));
  SOTTO_RETURN_IF_ERROR(Spread().status());
  SOTTO_RETURN_IF_ERROR(env_.View()->record_status);
  return IsCaStored(context_, fingerprint) ? staged_.Install() : absl::OkStatus();
}

absl::Status CaRotator::SignAgain(const Credentials& ca) {
  const TrustStoreRef trust = env_.Trust();
  if (trust->record().Digest() == signed_digest_) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::string lines, SignRecordAgain(ca, *trust));
  if (!lines.empty()) return env_.MergeRecord(lines);
  if (IsNewest(ca, *trust)) signed_digest_ = trust->record().Digest();
  return absl::OkStatus();
}

absl::StatusOr<bool> CaRotator::Spread() {
  const uint64_t digest = env_.Trust()->record().Digest();
  SOTTO_ASSIGN_OR_RETURN(const RecordSpread spread, env_.SpreadRecord("", kAskWithin));
  lagging_.clear();
  // With packet loss, some answer can be missing in every query. An earlier answer then counts.
  if (std::exchange(spread_digest_, digest) != digest) confirmed_.clear();
  confirmed_.insert(spread.stored.begin(), spread.stored.end());
  for (const std::string& name : spread.differing) confirmed_.erase(name);
  for (const std::string& name : spread.unwritable) confirmed_.erase(name);
  for (const std::string& name : spread.pending) {
    if (!confirmed_.contains(name)) lagging_[name] = CaStep::kStoring;
  }
  for (const std::string& name : spread.unwritable) lagging_[name] = CaStep::kStoring;
  if (!lagging_.empty()) return false;
  stored_digest_ = digest;
  confirmed_.clear();
  return true;
}

absl::StatusOr<std::vector<std::string>> CaRotator::CarryIssuers(const Credentials& ca,
                                                                 const CaHosts& hosts) {
  const std::string key_id = CaKeyId(*ca.certificate());
  const TrustStoreRef trust = env_.Trust();
  std::vector<IssuerEntry> issuers = Issuers(trust->record());
  for (IssuerEntry& one : PendingIssuers(trust->record())) issuers.push_back(std::move(one));
  std::vector<std::string> keyless;
  for (IssuerEntry& issuer : issuers) {
    const auto host = hosts.find(issuer.name);
    if (issuer.ca == key_id || issuer.name == context_.name || host == hosts.end()) continue;
    const CertificateRef& used = host->second.certificate;
    if (used != nullptr && AdmittedMs(*used) != issuer.admitted_ms) continue;
    if (used != nullptr && IsLimitedHost(trust->record(), *used)) continue;
    const RecordEntry* old = trust->record().Find(kIssuerKind, SubjectOf(issuer));
    issuer.ca = key_id;
    const TrustStoreRef current = env_.Trust();
    std::optional<IssuerState> state = StateOf(issuer, current->record());
    // The host gave up the new key, and an issuer of the old CA has added it again since.
    const bool is_added_again =
        state == IssuerState::kWithdrawn && old != nullptr &&
        current->record().Find(kIssuerKind, SubjectOf(issuer))->version < old->version;
    if (!state || is_added_again) {
      state = issuer.state = is_added_again ? IssuerState::kSent : IssuerState::kPending;
      SOTTO_ASSIGN_OR_RETURN(
          const std::string line,
          SignRecordEntry(ca, trust->cluster(), EntryFor(issuer, current->record())));
      SOTTO_RETURN_IF_ERROR(env_.MergeRecord(line));
    }
    // An issuer that looks down may be on the other side of a partition, and sign evictions there.
    const bool is_awaited = host->second.is_live || !IsLockedOut(*trust, issuer.name);
    if (is_awaited && state <= IssuerState::kSent) keyless.push_back(issuer.name);
  }
  return keyless;
}

}  // namespace sotto
