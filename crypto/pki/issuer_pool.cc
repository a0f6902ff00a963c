#include "crypto/pki/issuer_pool.h"

#include <algorithm>
#include <utility>

#include "crypto/pki/vouching_internal.h"

namespace sotto {

void IssuerPool::Add(X509* authority) {
  const std::lock_guard lock(mutex_);
  const auto known =
      std::find_if(issuers_.begin(), issuers_.end(), [authority](const CertificateRef& held) {
        return X509_cmp(held->native().x509.get(), authority) == 0;
      });
  if (known != issuers_.end()) {
    std::rotate(known, known + 1, issuers_.end());
    return;
  }
  CertificateRef issuer = internal::CertificateOf(authority);
  if (!issuer) return;
  issuers_.push_back(std::move(issuer));
  if (issuers_.size() > kIssuersMax) issuers_.pop_front();
  above_.clear();
}

std::vector<CertificateRef> IssuerPool::All() const {
  const std::lock_guard lock(mutex_);
  return {issuers_.begin(), issuers_.end()};
}

std::vector<CertificateRef> IssuerPool::CandidatesFor(X509* certificate) const {
  std::vector<CertificateRef> candidates = All();
  std::erase_if(candidates, [certificate](const CertificateRef& held) {
    return X509_check_issued(held->native().x509.get(), certificate) != X509_V_OK;
  });
  std::reverse(candidates.begin(), candidates.end());
  return candidates;
}

std::vector<CertificateRef> IssuerPool::AboveCached(const Certificate& certificate) const {
  const uint64_t id = certificate.native().summary.issuer_id;
  const std::lock_guard lock(mutex_);
  if (issuers_.empty()) return {};
  if (const auto known = above_.find(id); known != above_.end()) return known->second;
  if (above_.size() >= kIssuersMax) above_.clear();
  return above_[id] =
             AboveLocked({internal::CaSignedPartOf(internal::X509Of(certificate).get()).get()});
}

std::vector<CertificateRef> IssuerPool::AboveLocked(std::vector<X509*> below) const {
  std::vector<CertificateRef> above;
  for (size_t at = 0; at < below.size() && above.size() < internal::kChainMax; ++at) {
    for (const CertificateRef& held : issuers_) {
      X509* issuer = held->native().x509.get();
      if (std::find(above.begin(), above.end(), held) != above.end() ||
          X509_check_issued(issuer, below[at]) != X509_V_OK) {
        continue;
      }
      above.push_back(held);
      below.push_back(issuer);
    }
  }
  return above;
}

std::shared_ptr<IssuerPool> MakeIssuerPool() { return std::make_shared<IssuerPool>(); }

}  // namespace sotto
