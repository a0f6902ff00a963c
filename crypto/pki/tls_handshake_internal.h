// The handshake settings that streams and joins share. Both carry cluster keys.
#ifndef SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_

#include "crypto/openssl_internal.h"

namespace sotto::internal {

// Keeps OpenSSL 3.2 and later from decompressing an unauthenticated peer's input.
void DisableCertificateCompression(SSL_CTX* context);

// Requires TLS 1.3, prefers post-quantum key exchange, and disables certificate compression.
// False if OpenSSL refuses a setting.
bool ConfigureHandshake(SSL_CTX* context);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_
