// Certificate signing requests (PKCS#10). The private key stays with the requester, whose signature
// proves possession of it. The issuer chooses the names and the validity period.
#ifndef SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_H_
#define SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace sotto {

enum class SigningKeyKind : uint8_t { kP256, kEd25519 };

// Generates a private key as PEM. The caller must wipe it. Errors: INTERNAL if OpenSSL fails.
absl::StatusOr<std::string> CreatePrivateKey(SigningKeyKind kind);

// Creates a DER request for the key. The signature covers `challenge`, which binds the request to a
// context such as its TLS session. It has at most 128 printable characters.
// Errors: KEY_FILE_UNREADABLE.
absl::StatusOr<std::string> CreateCertificateRequest(std::string_view key_pem,
                                                     std::string_view challenge = {});

// Verifies the request's signature and challenge, and returns its public key as DER.
// Errors: INVALID_ARGUMENT REQUEST_INVALID.
absl::StatusOr<std::string> PublicKeyOf(std::string_view request_der,
                                        std::string_view challenge = {});

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_H_
