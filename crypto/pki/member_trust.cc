#include "crypto/pki/member_trust.h"

#include <algorithm>
#include <utility>

#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/issuer_pool.h"
#include "crypto/pki/validity.h"
#include "gossip/base/status_macros.h"

namespace sotto {

absl::StatusOr<VerifiedMember> VerifyMember(const TrustStore& trust,
                                            const CertificateRef& certificate, int64_t now_unix_s,
                                            int64_t grace_s) {
  internal::Refusal refusal;
  CertificateRef signer;
  SOTTO_ASSIGN_OR_RETURN(
      CertificateIdentity identity,
      internal::VerifyX509(trust, internal::X509Of(*certificate).get(), nullptr,
                           CertificateRole::kNode, now_unix_s, grace_s, &refusal, &signer));
  return VerifiedMember{Certificate::Native::Compact(certificate, std::move(signer)),
                        std::move(identity.name)};
}

TrustChange::TrustChange(const TrustStore& former, const TrustStore& next, int64_t now_unix_s)
    : next_(next),
      now_unix_s_(now_unix_s),
      is_comparable_(former.cluster() == next.cluster() &&
                     former.native().revoked_hash == next.native().revoked_hash),
      is_unchanged_(former.fingerprint() == next.fingerprint()) {}

std::optional<absl::Status> TrustChange::QuickVerdict(const Certificate& certificate,
                                                      const std::string& name) {
  const Certificate::Native& native = certificate.native();
  // A vouched certificate takes ten times as long to verify, and is often renewed.
  if (native.summary.is_vouched && is_unchanged_ && IsValidAt(certificate, now_unix_s_)) {
    return absl::OkStatus();
  }
  if (!is_comparable_ || native.signer == nullptr || !IsValidAt(certificate, now_unix_s_) ||
      !internal::CheckEviction(next_, name, native.summary.admitted_ms).status.ok()) {
    return std::nullopt;
  }
  const auto [known, is_new] = signers_.try_emplace(native.signer->sha256());
  if (is_new) known->second = VerdictOnSigner(certificate);
  return known->second;
}

// The result holds for all certificates with the same signer.
std::optional<absl::Status> TrustChange::VerdictOnSigner(const Certificate& certificate) const {
  const Certificate& signer = *certificate.native().signer;
  const auto is_signer = [&](const CertificateRef& ca) { return ca->sha256() == signer.sha256(); };
  if (IsValidAt(signer, now_unix_s_) && std::ranges::any_of(next_.authorities(), is_signer)) {
    return absl::OkStatus();
  }
  // A renewed or cross-signed CA has the same key, and may have other constraints.
  const auto has_key = [&](const CertificateRef& ca) {
    return ca->PublicKeyDer() == signer.PublicKeyDer();
  };
  if (std::ranges::any_of(next_.authorities(), has_key)) return std::nullopt;
  for (const CertificateRef& ca : next_.issuers()->All()) {
    if (has_key(ca) && next_.LearnIssuer(ca, now_unix_s_).ok()) return std::nullopt;
  }
  absl::Status refusal =
      next_.Verify(certificate, {}, CertificateRole::kNode, now_unix_s_).status();
  if (refusal.ok()) return std::nullopt;
  return refusal;
}

}  // namespace sotto
