// Requests for certificates (PKCS#10): who asks keeps the private key where it was made, and proves
// with the request's signature that it has it. Names and dates are the issuer's to say.
#ifndef SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_H_
#define SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace sotto {

enum class SigningKeyKind : uint8_t { kP256, kEd25519 };

// A new private key as PEM: secret, to be wiped. INTERNAL: OpenSSL refused.
absl::StatusOr<std::string> CreatePrivateKey(SigningKeyKind kind);

// A request for that key, as DER. `challenge` is signed with it: what only this request can know,
// such as the session that it is sent in; at most 128 printable characters. KEY_FILE_UNREADABLE.
absl::StatusOr<std::string> CreateCertificateRequest(std::string_view key_pem,
                                                     std::string_view challenge = {});

// The public key that signed the request with this challenge, as DER. INVALID_ARGUMENT
// REQUEST_INVALID.
absl::StatusOr<std::string> PublicKeyOf(std::string_view request_der,
                                        std::string_view challenge = {});

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_CERTIFICATE_REQUEST_H_
