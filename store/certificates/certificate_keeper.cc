#include "store/certificates/certificate_keeper.h"

#include <span>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/succession.h"
#include "crypto/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/certificates/evicted_file.h"
#include "store/certificates/renewed_pair.h"
#include "store/file_rules.h"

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

}  // namespace

CertificateKeeper::CertificateKeeper(std::string cluster, std::string name, std::string state_dir,
                                     LogSink log)
    : cluster_(std::move(cluster)),
      name_(std::move(name)),
      state_dir_(std::move(state_dir)),
      log_(std::move(log)) {}

CertificateKeeper::~CertificateKeeper() { WipeText(&key_pem_); }

void CertificateKeeper::SetConfigured(std::string fingerprint) {
  const std::lock_guard lock(mutex_);
  configured_ = std::move(fingerprint);
}

void CertificateKeeper::ApplyBy(std::function<absl::Status()> apply) {
  const std::lock_guard lock(apply_mutex_);
  apply_ = std::move(apply);
}

std::string CertificateKeeper::Request(const Certificate& used, bool succeeds) {
  if (!succeeds && UnixSeconds() < RenewalDueAt(used)) return {};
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
    if (const absl::Status kept = KeepRenewedPair(state_dir_, asked.configured, *renewed);
        !kept.ok()) {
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
  if (who.name != name_) return Refused("it names node " + who.name);
  const bool succeeds = IsSuccessor(SignerNameOf(*offered, *trust), *present, trust->authorities());
  if (!succeeds && offered->not_after_unix_s() <= present->not_after_unix_s()) {
    return CodedError(absl::StatusCode::kOutOfRange, "RENEWAL_REFUSED",
                      "it holds no longer than the present one");
  }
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
