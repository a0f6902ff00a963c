// OpenSSL helpers for keys and certificate requests. Only for .cc files in crypto/.
#ifndef SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_INTERNAL_H_

#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/openssl_internal.h"
#include "crypto/pki/certificate_request.h"

namespace sotto::internal {

using X509ReqPtr = std::unique_ptr<X509_REQ, OpenSslFree<X509_REQ_free>>;

// Returns CERT_MAKE_FAILED with the message "<what>: <OpenSSL's reasons>".
absl::Status MakeFailed(std::string_view what);
absl::StatusOr<EvpPkeyPtr> MakeKey(SigningKeyKind kind);
absl::StatusOr<std::string> TakeText(BIO* bio);
absl::StatusOr<std::string> ToPem(EVP_PKEY* key);
// Returns SHA-256, or null for Ed25519, which takes no separate digest.
const EVP_MD* DigestFor(EVP_PKEY* key);

// Verifies the signature and challenge, and returns the key. INVALID_ARGUMENT REQUEST_INVALID.
absl::StatusOr<EvpPkeyPtr> KeyOfRequest(std::string_view der, std::string_view challenge);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_INTERNAL_H_
