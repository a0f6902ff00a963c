// The public keys that sign statements, P-256 and Ed25519, without OpenSSL's key decoders.
//
// A key is handled as its DER SubjectPublicKeyInfo. Each of the two kinds has one standard
// encoding: a fixed prefix and the raw key. Threads: safe. Errors: null or false.
#ifndef SOTTO_CRYPTO_PKI_PUBLIC_KEY_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_PUBLIC_KEY_INTERNAL_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "crypto/openssl_internal.h"

namespace sotto::internal {

// Empty if OpenSSL cannot encode it.
std::string PublicKeyDerOf(const X509* x509);

// Whether `key_der` is the standard encoding of a P-256 key (named curve, uncompressed point) or
// of an Ed25519 key. This does not check the key itself.
bool IsStandardKey(std::string_view key_der);
// Null unless IsStandardKey holds and OpenSSL accepts the key, such as a point on the curve.
EvpPkeyPtr ImportStandardKey(std::string_view key_der);

// Like d2i_X509, but about four times faster with OpenSSL 3.0. It handles only a certificate that
// is not a CA and has a standard P-256 key. Null in every other case, and with OpenSSL 3.2 or
// later: the caller then uses d2i_X509, which also gives the reason for a refusal.
X509Ptr ParseP256Leaf(std::string_view der);

// The order of the P-256 group.
const BIGNUM* P256Order();

// Converts the 64 bytes r || s to DER. Empty unless both are in range and s is low.
std::string EcdsaDer(std::string_view raw);
// The reverse. Of the two signatures (r, s) and (r, n - s), it returns the one with the low s.
absl::StatusOr<std::string> EcdsaRaw(std::string_view der);

// Signatures in OpenSSL's form, which is DER for ECDSA. Vouchers also use P-384 and RSA-PSS, so
// the caller checks the key's type. Errors: SIGN_FAILED, or false.
absl::StatusOr<std::string> SignNative(EVP_PKEY* key, std::string_view message);
bool VerifyNative(EVP_PKEY* key, std::string_view message, std::string_view signature);
// See Certificate::VerifySignature. `key` may be null.
bool VerifyWithKey(EVP_PKEY* key, std::string_view message, std::string_view signature);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_PUBLIC_KEY_INTERNAL_H_
