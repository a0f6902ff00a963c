#include "gossip/agent/certs/ca_key_transfer.h"

#include <utility>

#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr std::string_view kContext = "sotto/1 ca-key";
constexpr std::string_view kPemBegin = "-----BEGIN ";
constexpr std::string_view kKeyEnd = "PRIVATE KEY-----";

std::string SignedText(std::string_view public_key) {
  return "sotto/1 ca-key offer\n" + std::string(public_key);
}

absl::Status Rejected(std::string_view why) {
  return CodedError(absl::StatusCode::kPermissionDenied, codes::kCaKeyRejected, why);
}

// A key file can also hold comments and certificates, which would not fit into a query.
std::string_view KeyBlockOf(std::string_view pem) {
  const size_t end = pem.rfind(kKeyEnd);
  const size_t begin = pem.rfind(kPemBegin, end);
  if (end == std::string_view::npos || begin == std::string_view::npos) return pem;
  return pem.substr(begin, end + kKeyEnd.size() + 1 - begin);
}

}  // namespace

absl::StatusOr<std::string> CaKeyReceiver::Offer(const Credentials& own) {
  if (!key_) {
    SOTTO_ASSIGN_OR_RETURN(key_, CreateTransferKey());
  }
  SOTTO_ASSIGN_OR_RETURN(const std::string signature, own.Sign(SignedText(key_->public_key)));
  return key_->public_key + signature;
}

absl::StatusOr<PemPair> CaKeyReceiver::Accept(std::string_view encrypted,
                                              std::span<const CertificateRef> trusted) {
  if (!key_) return Rejected("this node did not ask for a CA key");
  const absl::StatusOr<SecretBytes> key = DecryptTransfer(*key_, kContext, encrypted);
  if (!key.ok()) return Rejected("the CA key was damaged, or encrypted for another host");
  PemPair pair{{}, std::string(key->view().begin(), key->view().end())};
  for (const CertificateRef& authority : trusted) {
    pair.certificate_pem = ToPem(*authority);
    if (!Credentials::FromPem(pair.certificate_pem, pair.key_pem).ok()) continue;
    key_.reset();
    return pair;
  }
  return Rejected("the key does not belong to a CA that this node trusts");
}

absl::StatusOr<std::string> EncryptCaKey(const PemPair& authority, const Certificate& receiver,
                                         std::string_view offer) {
  const std::string_view public_key = offer.substr(0, TransferKey::kBytes);
  if (!receiver.VerifySignature(SignedText(public_key), offer.substr(public_key.size()))) {
    return Rejected("the host that answered does not hold the certificate of the new issuer");
  }
  return EncryptForTransfer(public_key, kContext, KeyBlockOf(authority.key_pem));
}

}  // namespace sotto
