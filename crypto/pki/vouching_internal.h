// The format of a vouched certificate (vouching.h). For crypto/'s .cc files and tests.
#ifndef SOTTO_CRYPTO_PKI_VOUCHING_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_VOUCHING_INTERNAL_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "crypto/pki/certificate_internal.h"

namespace sotto::internal {

// The content of the extension.
struct Voucher {
  X509Ptr company;
  std::string signature;  // by the company key, over the node's URI, its key and `company`
};

bool HasVoucher(const X509* x509);
// Empty if the extension is missing or malformed. This verifies nothing.
std::optional<Voucher> ReadVoucher(const X509* x509);
// The certificate that a CA has signed: the company certificate in `x509`, or else `x509`.
X509Ptr CaSignedPartOf(X509* x509);

// Whether a company key of this type can vouch.
bool CanVouchWith(EVP_PKEY* key);
// CERT_WRONG_USAGE for a certificate that must never vouch.
absl::Status CheckMayVouch(const X509* company);

// Checks that the company certificate permits `identity`, which is the URI of `vouched`. It then
// checks every byte of `vouched`, and both signatures. The caller verifies the company's chain.
absl::Status CheckVoucher(const TrustStore& trust, const X509* vouched, const Voucher& voucher,
                          const CertificateIdentity& identity);

}  // namespace sotto::internal

#endif  // SOTTO_CRYPTO_PKI_VOUCHING_INTERNAL_H_
