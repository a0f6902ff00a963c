// A small certificate authority in a folder: what `sotto certs` makes and issues with.
#ifndef SOTTO_CRYPTO_PKI_AUTHORITY_H_
#define SOTTO_CRYPTO_PKI_AUTHORITY_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/wiped_text.h"
#include "sotto/certificate.h"

namespace sotto {

struct PemPair {
  std::string certificate_pem;
  WipedText key_pem;  // write it with mode 0600
};

// What is made here is valid from a month ago, so that a clock that is behind does no harm.
inline constexpr int64_t kBackdateS = 30 * 86'400LL;
inline constexpr int64_t kAuthorityValidS = 20 * 365 * 86'400LL;

// A self-signed CA for one cluster: subject O=<cluster>, CA:TRUE pathlen 0, keyCertSign and
// cRLSign, name constraints that permit URIs of this cluster alone. INVALID_ARGUMENT
// CLUSTER_NAME_INVALID: not a cluster's name. INTERNAL: OpenSSL refused.
absl::StatusOr<PemPair> CreateAuthority(std::string_view cluster, SigningKeyKind kind,
                                        int64_t now_unix_s, int64_t valid_s = kAuthorityValidS);

// What a certificate says about the group token that admitted its host (decision 0031). It is
// stored in the subject, so only the CA can set it.
struct GroupMark {
  std::string group;        // empty: the host joined in another way
  std::string token;        // the token's id
  int64_t ephemeral_s = 0;  // how long members list the host after it stops; 0: not ephemeral
  bool is_limited = false;  // the group had a rule when the host or its token was added
  // When the host presented the token, by the issuer's clock. 0: the host inherited the mark from
  // an earlier admission, or an earlier release signed the certificate.
  int64_t token_used_unix_ms = 0;
  friend bool operator==(const GroupMark&, const GroupMark&) = default;
};
GroupMark GroupMarkOf(const Certificate& certificate);

struct IssueRequest {
  CertificateIdentity identity;
  SigningKeyKind kind = SigningKeyKind::kP256;
  int64_t not_before_unix_s = 0;  // callers set it kBackdateS back
  int64_t not_after_unix_s = 0;
  // When the host was let in, which an eviction goes by (eviction.h); a renewal keeps it. 0: it is
  // not told.
  int64_t admitted_unix_ms = 0;
  GroupMark mark = {};
};

// A leaf under the authority: critical basicConstraints CA:FALSE, keyUsage digitalSignature, EKU
// serverAuth and clientAuth, one URI SAN made with the GeneralName API (no text form to inject
// into). INVALID_ARGUMENT MEMBER_NAME_INVALID, CERT_VALIDITY_INVALID (an empty span, or beyond the
// authority's), CA_UNREADABLE (not a CA), CERT_KEY_MISMATCH, KEY_FILE_UNREADABLE.
absl::StatusOr<PemPair> IssueCertificate(const PemPair& authority, const IssueRequest& request);

// The certificate alone, as PEM, for the key of a request (certificate_request.h) that was made
// with this challenge; `request.kind` does not count. As above, and REQUEST_INVALID.
absl::StatusOr<std::string> SignCertificateRequest(const PemPair& authority, std::string_view der,
                                                   const IssueRequest& request,
                                                   std::string_view challenge = {});

// A signed revocation list: what `former_pem`, an earlier list of this authority, revokes, and the
// serials, in hex as SerialHex gives them. Its number is one above the former's.
// INVALID_ARGUMENT SERIAL_INVALID; CRL_UNREADABLE: `former_pem` is no list of this authority.
absl::StatusOr<std::string> CreateRevocationList(const PemPair& authority,
                                                 const std::vector<std::string>& serials_hex,
                                                 int64_t now_unix_s, int64_t valid_s,
                                                 std::string_view former_pem = {});

// For each of `certificates` when the lists of `crl_pem` revoke it, in Unix seconds; nothing where
// they do not. Lists of others than `authorities` revoke nobody. CRL_UNREADABLE.
absl::StatusOr<std::vector<std::optional<int64_t>>> RevocationDates(
    std::string_view crl_pem, std::span<const CertificateRef> authorities,
    std::span<const CertificateRef> certificates);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_AUTHORITY_H_
