#include "gossip/agent/certs/certificate_keeper.h"

#include <cstdlib>
#include <span>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/renewal_rules.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/status_record.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// A CA that expires soon cannot sign a better certificate, so the node waits before it asks again.
constexpr int64_t kPauseAfterRefusalS = 86'400;

// Empty if an intermediate CA signed it.
std::string SignerNameOf(const Certificate& certificate, const TrustStore& trust) {
  const CertificateRef signer = SignerOf(certificate, trust.authorities());
  return signer == nullptr ? std::string() : AuthorityName(*signer);
}

absl::Status Refused(std::string_view why) {
  return CodedError(absl::StatusCode::kInvalidArgument, codes::kRenewalRefused, why);
}

absl::Status InSentence(const absl::Status& status, std::string_view before,
                        std::string_view after) {
  if (status.ok()) return status;
  return CodedError(status.code(), ErrorCode(status),
                    std::string(before).append(std::string(status.message())).append(after));
}

absl::Status NotStored(const absl::Status& status) {
  return InSentence(status, "this node cannot store its renewed certificate: ",
                    ". Free disk space or fix the permissions; the daemon retries");
}

}  // namespace

CertificateKeeper::CertificateKeeper(std::string cluster, std::string name, std::string state_dir,
                                     LogSink log, std::function<int64_t()> unix_s)
    : cluster_(std::move(cluster)),
      name_(std::move(name)),
      state_dir_(std::move(state_dir)),
      log_(std::move(log)),
      unix_s_(std::move(unix_s)) {}

void CertificateKeeper::SetConfigured(std::string fingerprint) {
  const MutexLock lock(mutex_);
  configured_ = std::move(fingerprint);
}

void CertificateKeeper::SetInUse(const std::string& certificate_pem, const std::string& key_pem,
                                 const std::optional<std::string>& configured) {
  const MutexLock lock(mutex_);
  if (configured) configured_ = *configured;
  if (certificate_pem == in_use_.pem.certificate_pem) return;
  const CredentialsRef parsed = Credentials::FromPem(certificate_pem, key_pem).value_or(nullptr);
  const std::string fingerprint = parsed ? FingerprintOf(*parsed->certificate()) : "";
  in_use_ = {{certificate_pem, key_pem}, parsed, fingerprint};
  unwritten_.reset();
}

CredentialsRef CertificateKeeper::InUse() const {
  const MutexLock lock(mutex_);
  return in_use_.credentials;
}

bool CertificateKeeper::UsesRenewed() const {
  const MutexLock lock(mutex_);
  return in_use_.fingerprint != configured_;
}

absl::Status CertificateKeeper::Problem() const {
  const MutexLock lock(mutex_);
  return problem_;
}

void CertificateKeeper::Repair() {
  const MutexLock file_lock(file_mutex_);
  const absl::StatusOr<bool> must_apply = RepairFile();
  absl::Status status = must_apply.status();
  if (must_apply.value_or(false) && apply_ != nullptr) {
    status = InSentence(
        apply_(), "this node cannot load its renewed certificate: ", ". Run `sotto config check`");
  }
  const MutexLock lock(mutex_);
  problem_ = status;
}

absl::StatusOr<bool> CertificateKeeper::RepairFile() {
  mutex_.lock();
  const std::string configured = configured_;
  const std::optional<PemPair> unwritten = unwritten_;
  const PairInUse in_use = in_use_;
  mutex_.unlock();
  if (unwritten) {
    SOTTO_RETURN_IF_ERROR(NotStored(KeepRenewedPair(state_dir_, configured, *unwritten)));
    CloseRequest();
    return true;
  }
  const absl::StatusOr<PemPair> stored = ReadRenewedPair(state_dir_, configured);
  if (!stored.ok() && in_use.fingerprint != configured) {
    SOTTO_RETURN_IF_ERROR(NotStored(KeepRenewedPair(state_dir_, configured, in_use.pem)));
    if (log_ != nullptr) {
      log_({LogLevel::kWarn, "renewed_pair_restored", {{"message", Describe(stored.status())}}});
    }
    return false;
  }
  if (absl::IsNotFound(stored.status())) return false;
  if (!stored.ok()) {
    return InSentence(stored.status(), "this node cannot read its renewed certificate: ",
                      ". It uses the configured one until an issuer renews that. If the "
                      "configured one is not due in `sotto certs`, delete the file");
  }
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef renewed,
                         Certificate::FromPem(stored->certificate_pem));
  // The clock or the file's permissions may have changed since the node chose its pair.
  if (FingerprintOf(*stored) != in_use.fingerprint) return IsValidAt(*renewed, unix_s_());
  return unix_s_() < in_use.credentials->certificate()->not_before_unix_s();
}

void CertificateKeeper::ApplyBy(std::function<absl::Status()> apply) {
  const MutexLock lock(file_mutex_);
  apply_ = std::move(apply);
}

std::string CertificateKeeper::Request(const Certificate& used, bool succeeds) {
  if (!succeeds && !NeedsRenewal(used, unix_s_())) return {};
  if (IsOfVouchedMember(used)) return {};
  const MutexLock lock(mutex_);
  if (!succeeds && std::abs(unix_s_() - refused_unix_s_) < kPauseAfterRefusalS) return {};
  if (!requested_.der.empty()) return requested_.der;
  const bool is_ed25519 = used.KeyText() == "ED25519";
  absl::StatusOr<std::string> key =
      CreatePrivateKey(is_ed25519 ? SigningKeyKind::kEd25519 : SigningKeyKind::kP256);
  absl::StatusOr<std::string> request = key.ok() ? CreateCertificateRequest(*key) : key.status();
  if (!request.ok()) {
    LogRefusal(request.status());
    return {};
  }
  requested_ = {*std::move(key), *std::move(request)};
  return requested_.der;
}

std::optional<TlsMaterial> CertificateKeeper::Take(const std::string& certificate,
                                                   const TlsMaterial& used) {
  const MutexLock file_lock(file_mutex_);
  WipedText key_pem;
  std::string configured;
  {
    const MutexLock lock(mutex_);
    // Another issuer may have answered first.
    if (requested_.der.empty()) return std::nullopt;
    // An issuer repeats a certificate until it sees the node use it.
    const CredentialsRef& current = in_use_.credentials;
    if (current && current->certificate()->der() == certificate) return std::nullopt;
    key_pem = requested_.key_pem;
    configured = configured_;
  }
  absl::StatusOr<PemPair> renewed = Verify(certificate, used, key_pem);
  const absl::Status kept = renewed.ok() ? StoreRenewal(configured, *renewed) : renewed.status();
  if (absl::IsOutOfRange(kept)) {
    const MutexLock lock(mutex_);
    refused_unix_s_ = unix_s_();
  }
  if (!kept.ok()) {
    LogRefusal(kept);
    return std::nullopt;
  }
  CloseRequest();
  if (apply_ == nullptr) {
    TlsMaterial next = used;
    next.cert_pem = std::move(renewed->certificate_pem);
    next.key_pem = std::move(renewed->key_pem);
    return next;
  }
  // The pair is stored, so the next start uses it even if this fails.
  if (const absl::Status status = apply_(); !status.ok()) LogRefusal(status);
  return std::nullopt;
}

absl::Status CertificateKeeper::StoreRecord(const std::string& record) {
  return WriteEvicted(state_dir_, record);
}

absl::Status CertificateKeeper::StoreRenewal(const std::string& configured,
                                             const PemPair& renewed) {
  absl::Status kept = KeepRenewedPair(state_dir_, configured, renewed);
  if (kept.ok()) return kept;
  const MutexLock lock(mutex_);
  problem_ = NotStored(kept);
  unwritten_ = renewed;
  return kept;
}

void CertificateKeeper::CloseRequest() {
  const MutexLock lock(mutex_);
  requested_ = {};
  unwritten_.reset();
}

absl::StatusOr<PemPair> CertificateKeeper::Verify(const std::string& der, const TlsMaterial& used,
                                                  const std::string& key_pem) const {
  const std::span bytes(reinterpret_cast<const uint8_t*>(der.data()), der.size());
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef offered, Certificate::FromDer(bytes));
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef present, Certificate::FromPem(used.cert_pem));
  SOTTO_ASSIGN_OR_RETURN(const TrustStoreRef trust,
                         TrustStore::Create(used.ca_pem, used.crl_pem, cluster_, 1));
  // The new certificate needs the same intermediate CAs as the present one.
  SOTTO_ASSIGN_OR_RETURN(
      const CredentialsRef pair,
      Credentials::FromPem(absl::StrCat(ToPem(*offered), used.cert_pem), key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      const CertificateIdentity who,
      trust->Verify(*pair->certificate(), pair->chain(), CertificateRole::kNode, unix_s_()));
  if (who.name != name_) return Refused("the new certificate is for node " + who.name);
  const std::string signer = SignerNameOf(*offered, *trust);
  // The next start would fail without the CA. The issuer sends the certificate again.
  if (signer != SignerNameOf(*present, *trust) && !HasStoredCaEntries(state_dir_, used.evicted)) {
    return Refused("this node has not stored the new certificate's CA yet");
  }
  const bool succeeds = IsSuccessor(signer, *present, trust->authorities());
  SOTTO_RETURN_IF_ERROR(CheckRenewal(*present, *offered, succeeds, unix_s_()));
  PemPair renewed{ToPem(*offered), key_pem};
  for (const CertificateRef& above : pair->chain()) renewed.certificate_pem += ToPem(*above);
  return renewed;
}

void CertificateKeeper::LogRefusal(const absl::Status& status) const {
  if (log_ == nullptr) return;
  log_(StatusRecord(LogLevel::kWarn, "certificate_not_renewed", status));
}

}  // namespace sotto
