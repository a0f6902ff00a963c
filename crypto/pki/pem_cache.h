// Avoids parsing the same certificate or private key twice while a program starts.
//
// The configuration check, the agent and the node each parse the TLS files, and OpenSSL 3.0 is slow
// at that. While a PemCache exists, Certificate::FromPem, Certificate::AllFromPem and
// Credentials::FromPem return the earlier result for the same bytes. Errors and trust decisions are
// never cached.
//
// Threads: a cache serves only the thread that created it, and that thread must destroy it. A
// thread can have one cache at a time. Ownership: the cache keeps its entries, private keys
// included, until it is destroyed. It has no size limit, so it should not outlive the start.
#ifndef SOTTO_CRYPTO_PKI_PEM_CACHE_H_
#define SOTTO_CRYPTO_PKI_PEM_CACHE_H_

#include <map>
#include <string_view>
#include <utility>

#include "crypto/pki/certificate.h"
#include "gossip/base/member.h"

namespace sotto {

class PemCache {
 public:
  PemCache();
  ~PemCache();
  PemCache(const PemCache&) = delete;
  PemCache& operator=(const PemCache&) = delete;

  // The parsers call these. If the thread has no cache, Find returns null and Add does nothing.
  static CertificateRef Find(std::string_view der);
  static void Add(const CertificateRef& certificate);
  static CredentialsRef Find(std::string_view cert_pem, std::string_view key_pem);
  static void Add(std::string_view cert_pem, std::string_view key_pem,
                  const CredentialsRef& credentials);

 private:
  // The keys are SHA-256 hashes, so the cache holds no copy of a private key's text.
  std::map<Hash256, CertificateRef> certificates_;
  std::map<std::pair<Hash256, Hash256>, CredentialsRef> credentials_;
};

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_PEM_CACHE_H_
