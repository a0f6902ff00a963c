// Verifies a certificate chain by OpenSSL's rules, whichever library is linked. BoringSSL's
// verifier lacks some of these rules, so sotto applies them itself. chain_table_test.cc shows where
// the result is stricter than OpenSSL's. It must never be more lenient.
//
// Threads: any.
#ifndef SOTTO_CRYPTO_PKI_CHAIN_RULES_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_CHAIN_RULES_INTERNAL_H_

#include <cstdint>
#include <span>

#include "crypto/openssl_internal.h"
#include "sotto/certificate.h"

namespace sotto::internal {

struct ChainVerdict {
  int error = X509_V_OK;  // an X509_V_ERR_ value
  int depth = 0;
  bool is_weak = false;  // a key or a signature is below the security level
};

// Replaces X509_verify_cert. `anchors` are the certificates in the context's store. The context's
// callback must ignore each error for which IsReplacedRule holds. Do not verify the context again.
ChainVerdict VerifyByRules(X509_STORE_CTX* context, std::span<const CertificateRef> anchors,
                           int64_t now_unix_s);
// Whether VerifyByRules has its own rule in place of the one that reported this error.
bool IsReplacedRule(int error);

// Adds the missing rules to a TLS client that otherwise uses the library's own verification.
void AddChainRules(SSL_CTX* context);

// Call it after a failed signature check. True if BoringSSL may only lack the algorithm.
bool LacksSignatureAlgorithm();

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_CHAIN_RULES_INTERNAL_H_
