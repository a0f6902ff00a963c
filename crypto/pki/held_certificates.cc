#include "crypto/pki/held_certificates.h"

namespace sotto::internal {

HeldCertificates& HeldCertificates::OfProcess() {
  // Never destroyed: certificates in static storage may go after it would.
  static auto* const held = new HeldCertificates();
  return *held;
}

CertificateRef HeldCertificates::Find(const Hash256& sha256) const {
  const std::lock_guard lock(mutex_);
  const auto at = held_.find(sha256);
  return at == held_.end() ? nullptr : at->second.lock();
}

CertificateRef HeldCertificates::Add(CertificateRef certificate) {
  const std::lock_guard lock(mutex_);
  std::weak_ptr<const Certificate>& held = held_[certificate->sha256()];
  if (CertificateRef quicker = held.lock()) return quicker;
  held = certificate;
  return certificate;
}

void HeldCertificates::Forget(const Hash256& sha256) {
  const std::lock_guard lock(mutex_);
  const auto at = held_.find(sha256);
  // Another may have taken the place of the one that goes.
  if (at != held_.end() && at->second.expired()) held_.erase(at);
}

}  // namespace sotto::internal
