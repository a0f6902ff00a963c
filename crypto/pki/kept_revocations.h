// Keeps revocations in force when a file of revocation lists changes without an operator's command.
//
// A list stays in use while it has a serial number that the new lists of its CA lack. Only a newer
// list of a company CA ends that, because such a CA lifts holds and omits expired certificates.
// A CA of sotto never drops a serial number, and each of its issuers has a separate list.
// Threads: as a plain function.
#ifndef SOTTO_CRYPTO_PKI_KEPT_REVOCATIONS_H_
#define SOTTO_CRYPTO_PKI_KEPT_REVOCATIONS_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "sotto/certificate.h"

namespace sotto {

struct KeptRevocations {
  std::string pem;              // the new lists, then the kept ones; empty if none is kept
  size_t serials = 0;           // that only the kept lists have
  std::string example;          // one of them with its CA, for a message
  bool has_trusted_ca = false;  // a kept list is signed by a CA that is known to be trusted
};

// `trust` has the CAs that apply to `next_pem`. CRL_UNREADABLE.
absl::StatusOr<KeptRevocations> KeepRevocations(std::string_view used_pem,
                                                std::string_view next_pem, const TrustStore& trust);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_KEPT_REVOCATIONS_H_
