// One authority of a cluster takes the place of another: members trust both for a while, and the
// younger one signs for all who have a certificate of the older.
// Threads: as plain functions.
#ifndef SOTTO_CRYPTO_PKI_SUCCESSION_H_
#define SOTTO_CRYPTO_PKI_SUCCESSION_H_

#include <span>
#include <string>
#include <string_view>

#include "crypto/pki/certificate.h"

namespace sotto {

// The one of `authorities` that has signed `certificate` itself; null: none has.
CertificateRef SignerOf(const Certificate& certificate,
                        std::span<const CertificateRef> authorities);

// How an issuer names its authority to the members: its certificate's SHA-256.
std::string AuthorityName(const Certificate& authority);

// Whether a member that trusts `authorities` is to take a certificate of the one called `name`,
// although `used` is not due: that one is younger than who has signed `used`.
bool IsSuccessor(std::string_view name, const Certificate& used,
                 std::span<const CertificateRef> authorities);

// Whether none of `authorities` is younger.
bool IsYoungest(const Certificate& authority, std::span<const CertificateRef> authorities);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_SUCCESSION_H_
