// The handshake settings that streams and joins share. Both carry cluster keys.
#ifndef SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_

#include "crypto/openssl_internal.h"

namespace sotto::internal {

// For every TLS context. Keeps OpenSSL 3.2 and later from decompressing an unauthenticated peer's
// input, and lets BoringSSL accept a peer with an Ed25519 or P-521 key.
void AdjustTlsDefaults(SSL_CTX* context);

// Requires TLS 1.3, prefers post-quantum key exchange, and calls AdjustTlsDefaults.
// False if OpenSSL refuses a setting.
bool ConfigureHandshake(SSL_CTX* context);

// For streams between members: prefers AES-256, and allows no early data. False as above.
bool SetMemberCiphers(SSL_CTX* context);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_
