// Encrypts a secret for one receiver over a channel that others can read.
//
// The receiver makes an X25519 key for the transfer. The sender makes another one, derives a key
// from both with HKDF, and encrypts as kek_box.h does. The caller must authenticate the receiver's
// public key. Threads: plain values.
#ifndef SOTTO_CRYPTO_KEK_SECRET_TRANSFER_H_
#define SOTTO_CRYPTO_KEK_SECRET_TRANSFER_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/secret_bytes.h"

namespace sotto {

struct TransferKey {
  static constexpr size_t kBytes = 32;

  SecretBytes secret;
  std::string public_key;
};

// RANDOM_FAILED, CRYPTO_FAILED.
absl::StatusOr<TransferKey> CreateTransferKey();

// The result is 92 bytes longer than `secret`. It decrypts only with the same `context`.
// CRYPTO_FAILED: `public_key` is not a usable key.
absl::StatusOr<std::string> EncryptForTransfer(std::string_view public_key,
                                               std::string_view context, std::string_view secret);

// KEK_MISMATCH: encrypted for another key. KEY_CORRUPT: damaged, or for another context.
absl::StatusOr<SecretBytes> DecryptTransfer(const TransferKey& key, std::string_view context,
                                            std::string_view encrypted);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_KEK_SECRET_TRANSFER_H_
