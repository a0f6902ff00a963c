// Intermediate authorities that have been seen in chains that hold: what a statement, which names
// its signer's leaf alone, is judged with.
//
// Nobody is trusted for being here; every verdict checks the whole chain up to the CA bundle.
// A change of trust removes nothing, because the former trust store may still be in use.
// Bounded: the least recently used goes first. Threads: safe.
#ifndef SOTTO_CRYPTO_PKI_ISSUER_POOL_H_
#define SOTTO_CRYPTO_PKI_ISSUER_POOL_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <vector>

#include "crypto/pki/certificate_internal.h"
#include "sotto/certificate.h"

namespace sotto {

class IssuerPool {
 public:
  static constexpr size_t kIssuersMax = 64;

  void Add(X509* authority);
  std::vector<CertificateRef> All() const;
  // Those that may have issued `certificate`, the most recently used first.
  std::vector<CertificateRef> CandidatesFor(X509* certificate) const;
  // Those that may be in the chain of `certificate`, the nearest first.
  // The result is cached by issuer. A node calls this for every certificate that it sends. Most of
  // them are compact, and the cache avoids parsing them again.
  std::vector<CertificateRef> AboveCached(const Certificate& certificate) const;

 private:
  std::vector<CertificateRef> AboveLocked(std::vector<X509*> below) const;

  mutable std::mutex mutex_;
  std::deque<CertificateRef> issuers_;
  // By Summary::issuer_id. Cleared when it is full or an issuer is added.
  mutable std::map<uint64_t, std::vector<CertificateRef>> above_;
};

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_ISSUER_POOL_H_
