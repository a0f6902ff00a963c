// Encrypts a secret so that only the holders of a CA private key can read it.
//
// The key is derived from the CA key with HKDF, and the format is that of kek_box.h.
// Threads: as plain functions.
#ifndef SOTTO_CRYPTO_PKI_CA_SECRET_H_
#define SOTTO_CRYPTO_PKI_CA_SECRET_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"

namespace sotto {

// The result decrypts only with the same `context`. KEY_FILE_UNREADABLE; ISSUER_UNSUPPORTED: the CA
// key is neither P-256 nor Ed25519.
absl::StatusOr<std::string> EncryptUnderCa(std::string_view ca_key_pem, std::string_view context,
                                           std::string_view secret);
// KEK_MISMATCH: encrypted under another CA. KEY_CORRUPT: damaged, or for another context.
absl::StatusOr<SecretBytes> DecryptUnderCa(std::string_view ca_key_pem, std::string_view context,
                                           std::string_view encrypted);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_CA_SECRET_H_
