// The handshake settings that streams and joins share. Both carry cluster keys.
#ifndef SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_

#include <openssl/types.h>

namespace sotto::internal {

// Requires TLS 1.3, prefers post-quantum key exchange, and disables certificate compression.
// False if OpenSSL refuses a setting.
bool ConfigureHandshake(SSL_CTX* context);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_TLS_HANDSHAKE_INTERNAL_H_
