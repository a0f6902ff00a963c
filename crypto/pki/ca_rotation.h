// The entries of the cluster record that replace a CA (decision 0030).
//
// A CA is identified by its fingerprint. The value of the first two kinds starts with the
// fingerprint of the CA that signed the entry.
//   ca-new NEW       signer, then NEW as DER. Members trust NEW in addition to the signer.
//   ca-retired OLD   signer. Members no longer trust OLD.
//   ca-cross NEW     NEW's key certified by the old CA, as DER. Members send it in TLS handshakes,
//                    so that a host that missed `ca-new` accepts certificates of NEW.
//   ca-lock-out NAME the fingerprint of the new CA. The rotation does not wait for this host.
// TrustStore::Create derives the trusted CAs from these entries.
// Threads: as plain functions.
#ifndef SOTTO_CRYPTO_PKI_CA_ROTATION_H_
#define SOTTO_CRYPTO_PKI_CA_ROTATION_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "sotto/certificate.h"

namespace sotto {

// The certificate's SHA-256 in lower-case hex.
std::string CaFingerprint(const Certificate& ca);
// The trusted CA with this fingerprint, or null.
CertificateRef FindCa(const TrustStore& trust, std::string_view fingerprint);
// The trusted CA that members move to. Never null.
CertificateRef NewestCa(const TrustStore& trust);
// Whether the record has introduced the newest CA and has not yet retired the others.
bool IsRotatingCa(const TrustStore& trust);
bool IsLockedOut(const TrustStore& trust, std::string_view member);

// A CA that is newer than all trusted CAs. It is valid from one second after the newest of them,
// so a wrong clock affects neither the order of the CAs nor the start of its validity.
absl::StatusOr<PemPair> CreateSuccessor(const TrustStore& trust, int64_t now_unix_s);

// The functions below return lines for Node::MergeRecord. Codes of SignRecordEntry.

// Introduces `successor`. `ca` must be trusted.
absl::StatusOr<std::string> SignSuccession(const Credentials& ca, const TrustStore& trust,
                                           const Certificate& successor);
// The evictions and entries that `ca` has not signed yet, with the same content and its signature.
// Entries of the kind `issuer` are left out, because each belongs to one CA.
absl::StatusOr<std::string> SignRecordAgain(const Credentials& ca, const TrustStore& trust);
// Lets the rotation to the newest CA finish without `member`.
absl::StatusOr<std::string> SignLockOut(const Credentials& ca, const TrustStore& trust,
                                        const std::string& member);
// Retires every trusted CA except `ca`. Members then drop all lines that `ca` has not signed.
absl::StatusOr<std::string> SignRetirement(const Credentials& ca, const TrustStore& trust);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_CA_ROTATION_H_
