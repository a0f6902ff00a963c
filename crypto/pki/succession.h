// Helpers for CA replacement. Members trust both CAs for a while, and the newer CA reissues the
// certificates of the older one. Threads: stateless functions.
#ifndef SOTTO_CRYPTO_PKI_SUCCESSION_H_
#define SOTTO_CRYPTO_PKI_SUCCESSION_H_

#include <span>
#include <string>
#include <string_view>

#include "sotto/certificate.h"

namespace sotto {

// Returns the CA in `authorities` that directly signed `certificate`, or null.
CertificateRef SignerOf(const Certificate& certificate,
                        std::span<const CertificateRef> authorities);

// The identifier of a CA that issuers send to members: the SHA-256 of its certificate.
std::string AuthorityName(const Certificate& authority);

// Whether the CA `name` is in `authorities` and is newer than the signer of `used`. If so, the
// member accepts a certificate from it even if `used` is not due for renewal.
bool IsSuccessor(std::string_view name, const Certificate& used,
                 std::span<const CertificateRef> authorities);

// Whether a member asks the CA `name` to replace `used` before it is due: that CA is a successor,
// or `used` lacks the mark of its limited group.
bool WantsEarlyRenewal(std::string_view name, const Certificate& used, const TrustStore& trust);

// Whether no CA in `authorities` is newer than `authority`.
bool IsYoungest(const Certificate& authority, std::span<const CertificateRef> authorities);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_SUCCESSION_H_
