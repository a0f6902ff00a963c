// Converts private keys to and from DER, and leaves no copy of the key in freed memory.
//
// OpenSSL's own decoders and its encoder for EC keys free their buffers without wiping them, so a
// core file would contain the CA key. Only for .cc files in crypto/.
// Threads: as plain functions. Errors: a null or empty result, with the reason in OpenSSL's queue.
#ifndef SOTTO_CRYPTO_PKI_PRIVATE_KEY_DER_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_PRIVATE_KEY_DER_INTERNAL_H_

#include <string_view>

#include "crypto/openssl_internal.h"
#include "sotto/secret_bytes.h"

namespace sotto::internal {

// Reads PKCS #8, SEC 1 or PKCS #1. A key other than Ed25519, EC on a named curve or RSA with two
// primes goes to the library's decoder.
EvpPkeyPtr DecodePrivateKey(std::string_view der);

// The 32 private bytes of a P-256 or Ed25519 key.
SecretBytes RawPrivateKeyOf(EVP_PKEY* key);

// Writes a P-256 or Ed25519 key as PKCS #8.
SecretBytes EncodePrivateKey(EVP_PKEY* key);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_PRIVATE_KEY_DER_INTERNAL_H_
