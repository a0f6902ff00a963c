// The revocation lists of a trust store.
//
// A list revokes whom it names, also past its date, if the issuer of that certificate has signed
// it. It says nothing of others, so that a list that has run out, or that is missing, stops nobody.
// A large list takes long to parse, so all objects that have read one text share the result.
// Threads: immutable after Read.
#ifndef SOTTO_CRYPTO_PKI_REVOCATION_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_REVOCATION_INTERNAL_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/openssl_internal.h"
#include "sotto/certificate.h"

namespace sotto::internal {

struct ParsedRevocationList {
  X509CrlPtr crl;
  size_t line = 0;  // in the PEM text
};
using ParsedRevocationLists = std::vector<ParsedRevocationList>;

class RevocationLists {
 public:
  // Loads every list of `pem`. CRL_UNREADABLE: one is damaged, or claims to be of one of
  // `authorities` and is not signed by it; with the line.
  absl::Status Read(std::string_view pem, std::span<const CertificateRef> authorities);

  // Whether a list of `issuer` names `certificate`.
  bool Names(X509* certificate, X509* issuer) const { return Find(certificate, issuer) != nullptr; }
  // The date that stands beside it there, in Unix seconds; 0: one that cannot be read.
  std::optional<int64_t> DateOf(X509* certificate, X509* issuer) const;
  // `known`: the authorities whose lists count.
  std::vector<RevocationListInfo> Describe(std::span<const CertificateRef> known) const;
  const ParsedRevocationLists& all() const { return *lists_; }

 private:
  const X509_REVOKED* Find(X509* certificate, X509* issuer) const;

  std::shared_ptr<const ParsedRevocationLists> lists_ = std::make_shared<ParsedRevocationLists>();
};

// Whether `ca` has signed the list.
bool IsListOf(X509_CRL* crl, const Certificate& ca);

// The one list of a PEM text, signed by `issuer`. CRL_UNREADABLE: none, several, or another's.
absl::StatusOr<X509CrlPtr> ReadOwnRevocationList(std::string_view pem,
                                                 const CertificateRef& issuer);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_REVOCATION_INTERNAL_H_
