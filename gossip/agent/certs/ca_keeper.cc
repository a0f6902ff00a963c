#include "gossip/agent/certs/ca_keeper.h"

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "crypto/concat_secret.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/removal.h"
#include "crypto/pki/succession.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/hosts/member_support.h"
#include "gossip/agent/settings.h"
#include "gossip/base/bytes.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "gossip/node/ask_and_wait.h"
#include "sotto/coded_error.h"
#include "sotto/event.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

// Steps follow each other quickly while hosts make progress. Otherwise there is one at each tick.
constexpr Duration kHurryFor = Duration::Seconds(10);
// Each step reads all hosts. Above this many hosts, only the issuers take quick steps.
constexpr size_t kAllHurryHostsMax = 32;

std::string TrustedCas(const TrustStore& trust) {
  std::string names;
  for (const CertificateRef& ca : trust.authorities()) names += AuthorityName(*ca);
  return names;
}

bool ListsTrustedCas(const CaStatus& status, const TrustStore& trust) {
  return status.cas.size() == trust.authorities().size() &&
         std::ranges::all_of(
             status.cas, [&](const auto& ca) { return FindCa(trust, ca.fingerprint) != nullptr; });
}

bool HaveSameSteps(const CaStatus& a, const CaStatus& b) {
  return a.phase == b.phase &&
         std::equal(a.hosts.begin(), a.hosts.end(), b.hosts.begin(), b.hosts.end(),
                    [](auto& x, auto& y) { return x.name == y.name && x.step == y.step; });
}

}  // namespace

CaKeeper::CaKeeper(CertContext context, CaReset::Parts host, Roster* roster,
                   std::function<void()> renew_soon)
    : context_(std::move(context)),
      host_(std::move(host)),
      roster_(*roster),
      renew_soon_(std::move(renew_soon)),
      admitted_(context_, roster),
      reset_(&env_, host_),
      rotator_(context_, &admitted_, renew_soon_),
      to_rejoin_(context_.state_dir, StateFile::kCaRejoin),
      to_renew_(context_.state_dir, StateFile::kCaRenew),
      summarized_(TrustedCas(*env_.Trust())),
      awaited_(to_rejoin_.names()) {
  awaited_.insert(to_renew_.names().begin(), to_renew_.names().end());
  const bool has_work = reset_.is_unfinished() || !awaited_.empty() || rotator_.has_staged_ca() ||
                        IsRotatingCa(*env_.Trust());
  if (!has_work) settled_ = summarized_;
}

bool CaKeeper::IsDue() {
  if (!env_.IsResponsive()) return false;
  const std::string trusted = TrustedCas(*env_.Trust());
  const MutexLock lock(mutex_);
  return trusted != settled_;
}

bool CaKeeper::Step() {
  const MutexLock work(work_mutex_);
  absl::Status status = RemoveForgotten();
  status.Update(Continue(Hosts()));
  if (!status.ok() && ErrorCode(status) != ErrorCode(problem_)) {
    env_.Log(StatusRecord(LogLevel::kWarn, "ca_rotation_failed", status));
  }
  problem_ = status;
  const CaStatus published = Publish(Hosts());
  if (!published.has_key && published.hosts.size() > kAllHurryHostsMax) return false;
  const bool is_moving =
      published.phase == CaPhase::kRotating || published.phase == CaPhase::kRetiring;
  return is_moving && env_.Now() < hurry_until_ && !IsLargeCluster(*env_.View());
}

absl::Status CaKeeper::Continue(const CaHosts& hosts) {
  if (reset_.is_unfinished()) {
    SOTTO_RETURN_IF_ERROR(host_.reload_tls());
    SOTTO_ASSIGN_OR_RETURN(const CredentialsRef staged,
                           StagedCa(context_.state_dir, CaChange::kCompromised).Read());
    // Once the reset is committed, the hosts of an earlier reset must rejoin under this CA too.
    if (const std::string ca = CaFingerprint(*staged->certificate()); FindCa(*env_.Trust(), ca)) {
      SOTTO_RETURN_IF_ERROR(to_rejoin_.Set(ca, to_rejoin_.names()));
    }
    SOTTO_RETURN_IF_ERROR(reset_.Finish());
    renew_soon_();  // this also lists the node as an issuer
    return absl::OkStatus();
  }
  SOTTO_RETURN_IF_ERROR(UpdateAwaited(hosts));
  SOTTO_RETURN_IF_ERROR(rotator_.Continue(hosts));
  const TrustStoreRef trust = env_.Trust();
  const std::string trusted = TrustedCas(*trust);
  if (trusted == summarized_) return absl::OkStatus();
  // TlsWatch reports unusable files outside a rotation. The next step tries again.
  if (const absl::Status reloaded = host_.reload_tls(); !reloaded.ok()) {
    return IsRotatingCa(*trust) ? reloaded : absl::OkStatus();
  }
  summarized_ = trusted;
  env_.Log({LogLevel::kInfo,
            "ca_trust_changed",
            {{"newest", CaFingerprint(*NewestCa(*trust)).substr(0, 8)},
             {"trusted", std::to_string(trust->authorities().size())}}});
  return absl::OkStatus();
}

absl::Status CaKeeper::UpdateAwaited(const CaHosts& hosts) {
  const TrustStoreRef trust = env_.Trust();
  std::set<std::string> names;
  if (FindCa(*trust, to_rejoin_.ca()) != nullptr) {
    for (const std::string& name : to_rejoin_.names()) {
      const auto host = hosts.find(name);
      if (host == hosts.end() || host->second.certificate == nullptr) names.insert(name);
    }
  }
  SOTTO_RETURN_IF_ERROR(to_rejoin_.Set(to_rejoin_.ca(), std::exchange(names, {})));
  // Only an issuer can retire the old CA.
  if (IsRotatingCa(*trust) && rotator_.OwnCa().ok()) {
    for (const CaStatus::Host& host : CaSteps(*trust, hosts)) {
      if (host.step != CaStep::kDone) names.insert(host.name);
    }
  }
  return to_renew_.Set(CaFingerprint(*NewestCa(*trust)), std::move(names));
}

CaHosts CaKeeper::Hosts() {
  // This list is read first, because a host moves from it to the census.
  const std::vector<Roster::Newcomer> newcomers = admitted_.List();
  const Roster::CensusRef census = roster_.Get();
  CaHosts hosts;
  for (const std::set<std::string>* names : {&census->dead, &census->left, &to_renew_.names()}) {
    for (const std::string& name : *names) {
      if (!roster_.IsEvicted(name)) hosts.try_emplace(name);
    }
  }
  const std::map<std::string, CertificateRef> certificates = env_.MemberCertificates();
  const std::shared_ptr<const NodeView> view = env_.View();
  const TrustStoreRef trust = env_.Trust();
  std::map<Hash256, std::string> known = std::exchange(signers_, {});
  for (const MemberInfo& member : view->members) {
    const bool is_live = IsLiving(member.state);
    if (member.state == MemberState::kForgotten) {
      hosts.erase(member.name);
      continue;
    }
    if (!is_live && census->gone.contains(member.name) && !hosts.contains(member.name)) continue;
    const auto used = certificates.find(member.name);
    if (used == certificates.end() && roster_.IsEvicted(member.name)) continue;
    const bool lacks_capabilities =
        is_live && SupportOf(member) == MemberSupport::kLacksCapabilities;
    CaHost& host = hosts[member.name] = {is_live, lacks_capabilities, nullptr, ""};
    if (used == certificates.end()) continue;
    host.certificate = used->second;
    CertificateRef signer = FindCa(*trust, known[host.certificate->sha256()]);
    if (signer == nullptr) signer = SignerOf(*host.certificate, trust->authorities());
    if (signer != nullptr) host.ca = signers_[host.certificate->sha256()] = CaFingerprint(*signer);
  }
  for (const Roster::Newcomer& host : newcomers) {
    hosts.try_emplace(host.name, CaHost{false, false, nullptr, host.ca});
  }
  return hosts;
}

CaStatus CaKeeper::Publish(const CaHosts& hosts) {
  const AgentConfig& config = host_.config;
  const TrustStoreRef trust = env_.Trust();
  CaStatus status;
  status.cluster = config.node.cluster;
  status.phase = reset_.is_unfinished()                             ? CaPhase::kResetting
                 : IsRotatingCa(*trust) || rotator_.has_staged_ca() ? CaPhase::kRotating
                 : rotator_.is_retiring()                           ? CaPhase::kRetiring
                 : !to_rejoin_.names().empty()                      ? CaPhase::kRejoining
                                                                    : CaPhase::kStable;
  const CertificateRef newest = NewestCa(*trust);
  for (const CertificateRef& ca : trust->authorities()) {
    status.cas.insert(ca == newest ? status.cas.begin() : status.cas.end(),
                      {CaFingerprint(*ca), ca->not_after_unix_s()});
  }
  CaHosts all = hosts;
  for (const std::string& name : to_rejoin_.names()) all[name];
  status.hosts = CaSteps(*trust, all);
  for (CaStatus::Host& host : status.hosts) {
    const auto lag = rotator_.lagging().find(host.name);
    if (host.step == CaStep::kDone && lag != rotator_.lagging().end()) host.step = lag->second;
    if (status.phase == CaPhase::kRejoining && to_rejoin_.names().contains(host.name)) {
      host.step = CaStep::kMustRejoin;
    }
  }
  status.has_key = rotator_.HasNewestKey();
  status.has_shared_store = IsRemoteStore(config);
  status.has_kek = !config.encryption.kek.empty();
  status.problem = problem_;

  const MutexLock lock(mutex_);
  if (!HaveSameSteps(status, status_)) hurry_until_ = env_.Now() + kHurryFor;
  settled_ = status.phase == CaPhase::kStable && problem_.ok() ? summarized_ : "";
  awaited_ = to_rejoin_.names();
  awaited_.insert(to_renew_.names().begin(), to_renew_.names().end());
  return status_ = std::move(status);
}

std::vector<HealthNote> CaKeeper::Notes() const {
  const MutexLock lock(mutex_);
  return CaNotes(status_);
}

absl::Status CaKeeper::CheckNotExpired() const {
  const absl::StatusOr<Issuer> issuer = context_.OpenIssuer();
  if (!issuer.ok() || issuer->credentials()->certificate()->not_after_unix_s() > env_.UnixS()) {
    return absl::OkStatus();
  }
  return CodedError(absl::StatusCode::kFailedPrecondition, codes::kCaExpired,
                    "the CA has expired, so no host could join with a token");
}

bool CaKeeper::Forget(std::string_view name) {
  bool was_awaited = false;
  {
    const MutexLock lock(mutex_);
    was_awaited = awaited_.contains(std::string(name));
    // During a replacement, a running step may be about to add the host.
    if (!was_awaited && !settled_.empty()) return false;
    forgotten_.emplace(name);
  }
  if (was_awaited && work_mutex_.try_lock()) {
    problem_ = RemoveForgotten();
    Publish(Hosts());
    work_mutex_.unlock();
  }
  context_.wake(this);
  return was_awaited;
}

absl::Status CaKeeper::RemoveForgotten() {
  mutex_.lock();
  const std::set<std::string> names = forgotten_;
  mutex_.unlock();
  for (const std::string& name : names) {
    SOTTO_RETURN_IF_ERROR(to_rejoin_.Remove(name));
    SOTTO_RETURN_IF_ERROR(to_renew_.Remove(name));
    const MutexLock lock(mutex_);
    forgotten_.erase(name);
  }
  return absl::OkStatus();
}

CaStatus CaKeeper::Status() {
  // A step can wait seconds for a member that hangs. Its last result is recent enough, unless the
  // trusted CAs have changed since.
  if (!work_mutex_.try_lock()) {
    const TrustStoreRef trust = env_.Trust();
    if (const MutexLock lock(mutex_);
        status_.phase != CaPhase::kStable && ListsTrustedCas(status_, *trust)) {
      return status_;
    }
    work_mutex_.lock();
  }
  CaStatus status = Publish(Hosts());
  work_mutex_.unlock();
  if (status.phase == CaPhase::kRejoining) context_.wake(this);
  return status;
}

absl::StatusOr<CaRecovery> CaKeeper::Prepare(bool is_compromised) {
  if (!context_.keeps_state) return ReplicaIsNoIssuer();
  const MutexLock work(work_mutex_);
  const TrustStoreRef trust = env_.Trust();
  if (!is_compromised) SOTTO_RETURN_IF_ERROR(rotator_.CheckBegin(Hosts()));
  // A repeated command gets the same CA, so the recovery file of its first run stays valid.
  const std::string newest = CaFingerprint(*NewestCa(*trust));
  if (!prepared_ || prepared_->is_compromised != is_compromised || prepared_->after != newest) {
    SOTTO_ASSIGN_OR_RETURN(
        const PemPair ca,
        is_compromised ? CreateAuthority(trust->cluster(), SigningKeyKind::kP256, env_.UnixS())
                       : CreateSuccessor(*trust, env_.UnixS()));
    SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate,
                           Certificate::FromPem(ca.certificate_pem));
    prepared_ = Prepared{ca.certificate_pem, SecretBytes(internal::BytesOf(ca.key_pem)),
                         CaFingerprint(*certificate), is_compromised, newest};
  }
  return CaRecovery{
      prepared_->fingerprint,
      ConcatSecret({internal::BytesOf(prepared_->certificate_pem), prepared_->key_pem.view()})};
}

absl::Status CaKeeper::Rotate(const CaRotateOrder& order) {
  absl::Status locked_out;
  {
    const MutexLock work(work_mutex_);
    const CaHosts hosts = Hosts();
    for (const std::string& name : order.lock_out) {
      if (hosts.contains(name)) continue;
      return CodedError(absl::StatusCode::kNotFound, codes::kMemberUnknown,
                        "no known host is named " + name + ", so nothing was changed");
    }
    if (!order.fingerprint.empty() && FindCa(*env_.Trust(), order.fingerprint) == nullptr) {
      SOTTO_RETURN_IF_ERROR(Commit(order.fingerprint, hosts));
    }
    if (IsRotatingCa(*env_.Trust())) locked_out = rotator_.LockOut(order.lock_out);
    Publish(hosts);
    hurry_until_ = env_.Now() + kHurryFor;
  }
  AwaitStoredCa(context_, order.fingerprint);
  context_.wake(this);
  return locked_out;
}

absl::Status CaKeeper::Commit(const std::string& fingerprint, const CaHosts& hosts) {
  const bool is_current =
      prepared_ && prepared_->fingerprint == fingerprint &&
      (prepared_->is_compromised || prepared_->after == CaFingerprint(*NewestCa(*env_.Trust())));
  if (!is_current) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCaRotationRefused,
                        "the CA rotation was interrupted: the node has restarted, or another "
                        "rotation has started. Run the command again");
  }
  const std::span<const uint8_t> key = prepared_->key_pem.view();
  const PemPair ca{prepared_->certificate_pem, WipedText(key.begin(), key.end())};
  if (prepared_->is_compromised) {
    std::set<std::string> others = to_rejoin_.names();
    for (const auto& [name, host] : hosts) others.insert(name);
    // The new CA voids the old evictions. Health must keep naming hosts that can read the database.
    for (const Removal& removal : Removals(env_.Trust()->record())) {
      if (removal.has_store_access) others.insert(removal.name);
    }
    others.erase(context_.name);
    // The list of an earlier reset must stay valid if this one fails.
    const bool is_rejoining = !to_rejoin_.names().empty() && FindCa(*env_.Trust(), to_rejoin_.ca());
    SOTTO_RETURN_IF_ERROR(
        to_rejoin_.Set(is_rejoining ? to_rejoin_.ca() : fingerprint, std::move(others)));
    SOTTO_RETURN_IF_ERROR(reset_.Begin(ca));
    rotator_.Abandon();
  } else {
    SOTTO_RETURN_IF_ERROR(rotator_.CheckBegin(hosts));
    SOTTO_RETURN_IF_ERROR(rotator_.Begin(ca));
  }
  prepared_.reset();
  return absl::OkStatus();
}

absl::StatusOr<CaRecovery> CaKeeper::Recovery() {
  const MutexLock work(work_mutex_);
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, context_.RequireIssuer());
  const PemPair ca = issuer.authority();
  return CaRecovery{
      CaFingerprint(*issuer.credentials()->certificate()),
      ConcatSecret({internal::BytesOf(ca.certificate_pem), internal::BytesOf(ca.key_pem)})};
}

}  // namespace sotto
