// Passes a CA private key to one admission of a member, in two messages that others may read.
//
//   1. The receiver sends an offer: a new public key, signed with its node certificate.
//   2. The sender checks the offer against the certificate of the admission that is to get the CA
//      key, and answers with the CA key encrypted for that public key.
//
// Threads: none, and no clock, disk or network.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_KEY_TRANSFER_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_KEY_TRANSFER_H_

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "crypto/kek/secret_transfer.h"
#include "crypto/pki/authority.h"
#include "sotto/certificate.h"

namespace sotto {

class CaKeyReceiver {
 public:
  // The offer, 96 bytes. All offers have the same key until Accept succeeds.
  absl::StatusOr<std::string> Offer(const Credentials& own);
  // The CA key in `encrypted`, with the certificate in `trusted` that it belongs to. The caller
  // wipes the key. CA_KEY_REJECTED: it cannot be decrypted, or no trusted CA has this key.
  absl::StatusOr<PemPair> Accept(std::string_view encrypted,
                                 std::span<const CertificateRef> trusted);

 private:
  std::optional<TransferKey> key_;
};

// The private key of `authority`, encrypted for the holder of `receiver`: at most 400 bytes for a
// P-256 or Ed25519 key. CA_KEY_REJECTED: `receiver` did not sign `offer`.
absl::StatusOr<std::string> EncryptCaKey(const PemPair& authority, const Certificate& receiver,
                                         std::string_view offer);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_KEY_TRANSFER_H_
