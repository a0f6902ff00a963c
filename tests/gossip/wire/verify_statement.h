// Verifies a statement and its certificate in one call. StatementCache does this in two steps.
#ifndef SOTTO_TESTS_GOSSIP_WIRE_VERIFY_STATEMENT_H_
#define SOTTO_TESTS_GOSSIP_WIRE_VERIFY_STATEMENT_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/wire/statement_codec.h"
#include "sotto/certificate.h"

namespace sotto {

// Also returns kUnknownCertificate if `trust` rejects the certificate. `*why` then has the error.
inline DropReason VerifyStatement(const UnverifiedStatement& parsed, const Certificate& certificate,
                                  const TrustStore& trust, int64_t now_unix_s,
                                  absl::Status* why = nullptr) {
  if (certificate.sha256() != parsed.statement.certificate) {
    return DropReason::kUnknownCertificate;
  }
  const absl::StatusOr<CertificateIdentity> identity =
      trust.Verify(certificate, {}, CertificateRole::kNode, now_unix_s, kCertificateGraceS);
  if (!identity.ok()) {
    if (why != nullptr) *why = identity.status();
    return DropReason::kUnknownCertificate;
  }
  return VerifyStatementBy(parsed, certificate, *identity, trust);
}

}  // namespace sotto

#endif  // SOTTO_TESTS_GOSSIP_WIRE_VERIFY_STATEMENT_H_
