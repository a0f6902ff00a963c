// The key inside a request. For crypto/'s .cc files.
#ifndef SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_INTERNAL_H_

#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/openssl_internal.h"
#include "crypto/pki/certificate_request.h"

namespace sotto::internal {

using X509ReqPtr = std::unique_ptr<X509_REQ, OpenSslFree<X509_REQ_free>>;

// "<what>: <OpenSSL's reasons>", for what is made here.
absl::Status MakeFailed(std::string_view what);
absl::StatusOr<EvpPkeyPtr> MakeKey(SigningKeyKind kind);
absl::StatusOr<std::string> TakeText(BIO* bio);
absl::StatusOr<std::string> ToPem(EVP_PKEY* key);
// Ed25519 signs without a digest of its own; the others with SHA-256.
const EVP_MD* DigestFor(EVP_PKEY* key);

// The public key that signed the request, with this challenge. INVALID_ARGUMENT REQUEST_INVALID.
absl::StatusOr<EvpPkeyPtr> KeyOfRequest(std::string_view der, std::string_view challenge);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_INTERNAL_H_
