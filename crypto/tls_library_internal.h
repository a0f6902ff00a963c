// The operations that differ between OpenSSL 3 and BoringSSL. Other code uses these, or calls that
// both libraries have. pki/chain_rules_internal.h and pki/tls_handshake_internal.h do the same for
// certificate chains and TLS settings.
//
// Threads: any. Errors: as in the library, with the reason in its error queue.
#ifndef SOTTO_CRYPTO_TLS_LIBRARY_INTERNAL_H_
#define SOTTO_CRYPTO_TLS_LIBRARY_INTERNAL_H_

#include <openssl/evp.h>
#include <openssl/ssl.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace sotto::internal {

#ifdef OPENSSL_IS_BORINGSSL
inline constexpr bool kIsBoringSsl = true;
#else
inline constexpr bool kIsBoringSsl = false;
#endif

// Call these once and keep the result. `bits` is 128, 192 or 256.
const EVP_CIPHER* AesGcm(int bits);
const EVP_MD* Sha256Digest();

// `size` is the curve's NID for EVP_PKEY_EC, and the number of bits for EVP_PKEY_RSA.
EVP_PKEY* GenerateKey(int type, int size = 0);
// Such as "RSA". Null if it is unknown.
const char* KeyTypeOf(const EVP_PKEY* key);
// Such as "prime256v1". Empty if the key has no named curve.
std::string CurveOf(const EVP_PKEY* key);
// The caller frees the result.
BIGNUM* PrivateScalarOf(const EVP_PKEY* key);
// For X25519, whose public keys need no validation.
bool SetAgreementPeer(EVP_PKEY_CTX* context, EVP_PKEY* peer);
// A memory BIO that is wiped when it is freed.
BIO* NewSecretBio();
// BoringSSL has no secure heap.
bool IsInSecureHeap(const void* data);

// Like OpenSSL's SSL_read_ex and SSL_write_ex. Any result but 1 is for SSL_get_error.
int ReadTls(SSL* ssl, void* data, size_t size, size_t* count);
int WriteTls(SSL* ssl, const void* data, size_t size, size_t* count);
// The negotiated key exchange. Null if there is none.
const char* GroupOf(SSL* ssl);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_TLS_LIBRARY_INTERNAL_H_
