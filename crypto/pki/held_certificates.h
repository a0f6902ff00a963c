// The certificates that this process holds, by the hash of their DER: what is parsed again while
// somebody still has it is that very object.
//
// It keeps none alive and says nothing of trust: every verdict is TrustStore's. Threads: safe.
#ifndef SOTTO_CRYPTO_PKI_HELD_CERTIFICATES_H_
#define SOTTO_CRYPTO_PKI_HELD_CERTIFICATES_H_

#include <map>
#include <memory>
#include <mutex>

#include "crypto/pki/certificate.h"
#include "gossip/base/member.h"

namespace sotto::internal {

class HeldCertificates {
 public:
  static HeldCertificates& OfProcess();

  // Null: nobody holds it.
  CertificateRef Find(const Hash256& sha256) const;
  // `certificate`, or the same one of another thread that was quicker.
  CertificateRef Add(CertificateRef certificate);
  // For the destructor of a certificate.
  void Forget(const Hash256& sha256);

 private:
  mutable std::mutex mutex_;
  std::map<Hash256, std::weak_ptr<const Certificate>> held_;
};

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_HELD_CERTIFICATES_H_
