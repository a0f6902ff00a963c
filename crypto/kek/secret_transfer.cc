#include "crypto/kek/secret_transfer.h"

#include <span>
#include <utility>
#include <vector>

#include "crypto/hkdf.h"
#include "crypto/kek/kek_box.h"
#include "crypto/openssl_internal.h"
#include "crypto/secure_random.h"
#include "gossip/base/bytes.h"
#include "gossip/base/status_macros.h"
#include "sotto/error_codes.h"

namespace sotto {
namespace {

using internal::BytesOf;

using internal::EvpPkeyCtxPtr;
using internal::EvpPkeyPtr;

absl::Status Failed() {
  return internal::OpenSslError(absl::StatusCode::kInternal, codes::kCryptoFailed,
                                "the X25519 key exchange failed");
}

EvpPkeyPtr PrivateKeyOf(const SecretBytes& secret) {
  return EvpPkeyPtr(
      EVP_PKEY_new_raw_private_key(EVP_PKEY_X25519, nullptr, secret.view().data(), secret.size()));
}

// `both` is the receiver's public key followed by the sender's.
absl::StatusOr<KekRef> Agree(const TransferKey& own, std::string_view peer_key,
                             std::string_view both) {
  const EvpPkeyPtr key = PrivateKeyOf(own.secret);
  const EvpPkeyPtr peer(EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, nullptr,
                                                    BytesOf(peer_key).data(), peer_key.size()));
  if (!key || !peer) return Failed();
  const EvpPkeyCtxPtr context(EVP_PKEY_CTX_new(key.get(), nullptr));
  SecretBytes shared(TransferKey::kBytes);
  size_t size = shared.size();
  // OpenSSL rejects public keys of low order here.
  if (!context || EVP_PKEY_derive_init(context.get()) != 1 ||
      EVP_PKEY_derive_set_peer(context.get(), peer.get()) != 1 ||
      EVP_PKEY_derive(context.get(), shared.mutable_view().data(), &size) != 1) {
    return Failed();
  }
  SecretBytes derived(Kek::kKeyBytes);
  SOTTO_RETURN_IF_ERROR(HkdfSha256(shared.view(), BytesOf(both), BytesOf("sotto/1 transfer-x25519"),
                                   derived.mutable_view()));
  return Kek::Create(std::move(derived), /*allow_weak=*/true);
}

}  // namespace

absl::StatusOr<TransferKey> CreateTransferKey() {
  TransferKey made{SecretBytes(TransferKey::kBytes), std::string(TransferKey::kBytes, '\0')};
  SOTTO_RETURN_IF_ERROR(FillRandom(made.secret.mutable_view()));
  const EvpPkeyPtr key = PrivateKeyOf(made.secret);
  auto* out = reinterpret_cast<uint8_t*>(made.public_key.data());
  size_t size = made.public_key.size();
  if (!key || EVP_PKEY_get_raw_public_key(key.get(), out, &size) != 1) return Failed();
  return made;
}

absl::StatusOr<std::string> EncryptForTransfer(std::string_view public_key,
                                               std::string_view context, std::string_view secret) {
  SOTTO_ASSIGN_OR_RETURN(const TransferKey own, CreateTransferKey());
  SOTTO_ASSIGN_OR_RETURN(const KekRef kek,
                         Agree(own, public_key, std::string(public_key) + own.public_key));
  SOTTO_ASSIGN_OR_RETURN(const std::vector<uint8_t> box,
                         SealUnderKek(*kek, KekUse::kTransfer, {context}, BytesOf(secret)));
  return own.public_key + std::string(box.begin(), box.end());
}

absl::StatusOr<SecretBytes> DecryptTransfer(const TransferKey& key, std::string_view context,
                                            std::string_view encrypted) {
  if (encrypted.size() <= TransferKey::kBytes) {
    return CodedError(absl::StatusCode::kDataLoss, codes::kKeyCorrupt,
                      "the encrypted key is too short");
  }
  const std::string sender(encrypted.substr(0, TransferKey::kBytes));
  SOTTO_ASSIGN_OR_RETURN(const KekRef kek, Agree(key, sender, key.public_key + sender));
  return OpenUnderKek(*kek, KekUse::kTransfer, {context},
                      BytesOf(encrypted.substr(TransferKey::kBytes)));
}

}  // namespace sotto
