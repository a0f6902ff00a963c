#include "store/certificates/certificate_keeper.h"

#include <span>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/succession.h"
#include "crypto/pki/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/certificates/evicted_file.h"
#include "store/certificates/renewal_rules.h"
#include "store/certificates/renewed_pair.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

// An authority that ends soon has nothing better to give; it may have been renewed by then.
constexpr int64_t kRestNs = 86'400'000'000'000;

// Empty: it stands below an intermediate.
std::string SignerNameOf(const Certificate& certificate, const TrustStore& trust) {
  const CertificateRef signer = SignerOf(certificate, trust.authorities());
  return signer == nullptr ? std::string() : AuthorityName(*signer);
}

absl::Status Refused(std::string_view why) {
  return CodedError(absl::StatusCode::kInvalidArgument, "RENEWAL_REFUSED", why);
}

absl::Status WithAdvice(const absl::Status& status, std::string_view before,
                        std::string_view after) {
  if (status.ok()) return status;
  return CodedError(status.code(), ErrorCode(status),
                    std::string(before).append(std::string(status.message())).append(after));
}

absl::Status NotStored(const absl::Status& status) {
  return WithAdvice(status, "this node cannot store its renewed certificate: ",
                    ". Free disk space or fix the permissions; the daemon retries");
}

void Replace(PemPair* pair, PemPair next) {
  WipeText(&pair->key_pem);
  *pair = std::move(next);
}

}  // namespace

CertificateKeeper::CertificateKeeper(std::string cluster, std::string name, std::string state_dir,
                                     LogSink log)
    : cluster_(std::move(cluster)),
      name_(std::move(name)),
      state_dir_(std::move(state_dir)),
      log_(std::move(log)) {}

CertificateKeeper::~CertificateKeeper() {
  WipeText(&key_pem_);
  WipeText(&in_use_.key_pem);
  WipeText(&unwritten_.key_pem);
}

void CertificateKeeper::SetConfigured(std::string fingerprint) {
  const std::lock_guard lock(mutex_);
  configured_ = std::move(fingerprint);
}

void CertificateKeeper::SetInUse(const std::string& certificate_pem, const std::string& key_pem) {
  const std::lock_guard lock(mutex_);
  if (certificate_pem == in_use_.certificate_pem) return;
  Replace(&in_use_, {certificate_pem, key_pem});
  Replace(&unwritten_, {});
  credentials_ = Credentials::FromPem(certificate_pem, key_pem).value_or(nullptr);
  in_use_fingerprint_ = credentials_ ? FingerprintOf(*credentials_->certificate()) : std::string();
}

CredentialsRef CertificateKeeper::InUse() const {
  const std::lock_guard lock(mutex_);
  return credentials_;
}

bool CertificateKeeper::UsesRenewed() const {
  const std::lock_guard lock(mutex_);
  return in_use_fingerprint_ != configured_;
}

absl::Status CertificateKeeper::Problem() const {
  const std::lock_guard lock(mutex_);
  return problem_;
}

void CertificateKeeper::Repair() {
  bool must_apply = false;
  absl::Status status = RepairFile(&must_apply);
  if (must_apply) {
    const std::lock_guard lock(apply_mutex_);
    if (apply_ != nullptr) {
      status = WithAdvice(apply_(), "this node cannot load its renewed certificate: ",
                          ". Run `sotto config check`");
    }
  }
  const std::lock_guard lock(mutex_);
  problem_ = status;
}

absl::Status CertificateKeeper::RepairFile(bool* must_apply) {
  const std::lock_guard file_lock(file_mutex_);
  std::unique_lock lock(mutex_);
  const std::string configured = configured_, in_use = in_use_fingerprint_;
  const CertificateRef present = credentials_->certificate();
  const bool has_unwritten = !unwritten_.key_pem.empty();
  PemPair pair = has_unwritten ? unwritten_ : in_use_;
  lock.unlock();
  absl::StatusOr<PemPair> stored = ReadRenewedPair(state_dir_, configured);
  const absl::Cleanup wipe = [&] {
    WipeText(&pair.key_pem);
    if (stored.ok()) WipeText(&stored->key_pem);
  };
  if (has_unwritten || (!stored.ok() && in_use != configured)) {
    SOTTO_RETURN_IF_ERROR(NotStored(KeepRenewedPair(state_dir_, configured, pair)));
    if (has_unwritten) Close(absl::OkStatus());
    if (!has_unwritten && log_ != nullptr) {
      log_({LogLevel::kWarn, "renewed_pair_restored", {{"message", Describe(stored.status())}}});
    }
    *must_apply = has_unwritten;
    return absl::OkStatus();
  }
  if (absl::IsNotFound(stored.status())) return absl::OkStatus();
  if (!stored.ok()) {
    return WithAdvice(stored.status(), "this node cannot read its renewed certificate: ",
                      ". It uses the configured one until an issuer renews that. If the "
                      "configured one is not due in `sotto certs`, delete the file");
  }
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef renewed,
                         Certificate::FromPem(stored->certificate_pem));
  // The clock or the file's permissions may have changed since the node chose its pair.
  *must_apply = FingerprintOf(*stored) == in_use ? UnixSeconds() < present->not_before_unix_s()
                                                 : IsValidAt(*renewed, UnixSeconds());
  return absl::OkStatus();
}

void CertificateKeeper::ApplyBy(std::function<absl::Status()> apply) {
  const std::lock_guard lock(apply_mutex_);
  apply_ = std::move(apply);
}

std::string CertificateKeeper::Request(const Certificate& used, bool succeeds) {
  if (!succeeds && !NeedsRenewal(used, UnixSeconds())) return {};
  const std::lock_guard lock(mutex_);
  if (!succeeds && SteadyNanos() < rests_until_ns_) return {};
  if (!request_.empty()) return request_;
  const bool is_ed25519 = used.KeyText() == "ED25519";
  absl::StatusOr<std::string> key =
      CreatePrivateKey(is_ed25519 ? SigningKeyKind::kEd25519 : SigningKeyKind::kP256);
  if (!key.ok()) {
    LogRefusal(key.status());
    return {};
  }
  absl::StatusOr<std::string> request = CreateCertificateRequest(*key);
  if (!request.ok()) {
    LogRefusal(request.status());
    return {};
  }
  key_pem_ = *std::move(key);
  request_ = *std::move(request);
  return request_;
}

std::optional<TlsMaterial> CertificateKeeper::Take(const std::string& certificate,
                                                   const TlsMaterial& used) {
  Asked asked;
  {
    const std::lock_guard lock(mutex_);
    // Answered already: by another issuer, say.
    if (request_.empty()) return std::nullopt;
    asked.key_pem = key_pem_;
    asked.configured = configured_;
  }
  // Without the lock: Request() must not wait for the disk.
  absl::StatusOr<PemPair> renewed = Judge(certificate, used, asked.key_pem);
  if (renewed.ok()) {
    const std::lock_guard file_lock(file_mutex_);
    const absl::Status kept = KeepRenewedPair(state_dir_, asked.configured, *renewed);
    if (!kept.ok()) {
      const std::lock_guard lock(mutex_);
      problem_ = NotStored(kept);
      Replace(&unwritten_, *std::move(renewed));
      renewed = kept;
    }
  }
  Close(renewed.status());
  if (!renewed.ok()) {
    LogRefusal(renewed.status());
    return std::nullopt;
  }
  const std::lock_guard lock(apply_mutex_);
  if (apply_ == nullptr) {
    TlsMaterial next = used;
    next.cert_pem = std::move(renewed->certificate_pem);
    next.key_pem = std::move(renewed->key_pem);
    return next;
  }
  WipeText(&renewed->key_pem);
  // It is kept: the next start uses it in any case.
  if (const absl::Status status = apply_(); !status.ok()) LogRefusal(status);
  return std::nullopt;
}

absl::Status CertificateKeeper::StoreRecord(const std::string& record) {
  return WriteEvicted(state_dir_, record);
}

CertificateKeeper::Asked::~Asked() { WipeText(&key_pem); }

// After an answer to the open request.
void CertificateKeeper::Close(const absl::Status& kept) {
  const std::lock_guard lock(mutex_);
  if (absl::IsOutOfRange(kept)) rests_until_ns_ = SteadyNanos() + kRestNs;
  if (!kept.ok()) return;
  WipeText(&key_pem_);
  request_.clear();
  Replace(&unwritten_, {});
}

absl::StatusOr<PemPair> CertificateKeeper::Judge(const std::string& der, const TlsMaterial& used,
                                                 const std::string& key_pem) const {
  const std::span bytes(reinterpret_cast<const uint8_t*>(der.data()), der.size());
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef offered, Certificate::FromDer(bytes));
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef present, Certificate::FromPem(used.cert_pem));
  SOTTO_ASSIGN_OR_RETURN(const TrustStoreRef trust,
                         TrustStore::Create(used.ca_pem, used.crl_pem, cluster_, 1));
  // Behind it the intermediates of the former one: its issuer stands below them, too.
  SOTTO_ASSIGN_OR_RETURN(
      const CredentialsRef pair,
      Credentials::FromPem(absl::StrCat(ToPem(*offered), used.cert_pem), key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      const CertificateIdentity who,
      trust->Verify(*pair->certificate(), pair->chain(), CertificateRole::kNode, UnixSeconds()));
  if (who.name != name_) return Refused("the new certificate is for node " + who.name);
  const bool succeeds = IsSuccessor(SignerNameOf(*offered, *trust), *present, trust->authorities());
  SOTTO_RETURN_IF_ERROR(CheckRenewal(*present, *offered, succeeds, UnixSeconds()));
  PemPair renewed{ToPem(*offered), key_pem};
  for (const CertificateRef& above : pair->chain()) renewed.certificate_pem += ToPem(*above);
  return renewed;
}

void CertificateKeeper::LogRefusal(const absl::Status& status) const {
  if (log_ == nullptr) return;
  log_({LogLevel::kWarn,
        "certificate_not_renewed",
        {{"code", ErrorCode(status)}, {"message", std::string(status.message())}}});
}

}  // namespace sotto
