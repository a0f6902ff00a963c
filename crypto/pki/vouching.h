// Lets a node use a company certificate that lacks a sotto URI, or has an RSA or P-384 key.
//
// The node generates a P-256 key, and the company key signs it. The node then presents a
// self-signed "vouched" certificate that contains the company certificate and that signature.
// TrustStore::Verify judges the company certificate. See docs/internals/protocol.md.
// Threads: plain functions.
#ifndef SOTTO_CRYPTO_PKI_VOUCHING_H_
#define SOTTO_CRYPTO_PKI_VOUCHING_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/certificate.h"

namespace sotto {

// Whether it has the extension of a vouched certificate. This verifies nothing.
bool IsVouched(const Certificate& certificate);
// Whether a node cannot present this certificate directly.
bool NeedsVouching(const Certificate& certificate);
// True for both certificates of a vouched member, which no issuer may renew or give the CA key.
inline bool IsOfVouchedMember(const Certificate& certificate) {
  return IsVouched(certificate) || NeedsVouching(certificate);
}

// Null unless `certificate` is vouched.
CertificateRef CompanyCertificateOf(const Certificate& certificate);
// The subject alternative names, as "dns:NAME" and "uri:URI".
std::vector<std::string> AlternativeNamesOf(const Certificate& certificate);
bool HasSottoUri(const Certificate& certificate);

// The identity that a node gets from its configured certificate. A sotto URI overrides the member
// pattern. A shared identity gets the name `claimed`. CERT_NO_IDENTITY.
absl::StatusOr<CertificateIdentity> MemberIdentityOf(const Certificate& certificate,
                                                     const TrustStore& trust,
                                                     std::string_view claimed);

// Every reason for which members would refuse a node with these files, except for the dates,
// evictions and a wrong name. Only the intermediates in `configured` count.
std::vector<absl::Status> FindDefects(const Credentials& configured, const TrustStore& trust);

// What the node `name` presents: `configured` itself, or a new vouched certificate and key.
// Errors: CERT_NO_IDENTITY, and those of Credentials::Vouch.
absl::StatusOr<CredentialsRef> NodeCredentials(const CredentialsRef& configured,
                                               const TrustStore& trust, std::string_view name);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_VOUCHING_H_
