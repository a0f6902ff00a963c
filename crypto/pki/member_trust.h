// Verifies the certificates that a node keeps for all members. Each remembers its signing CA,
// so SignerOf and a change of the trust store need not check 10,000 signatures again.
//
// Threads: VerifyMember is safe. Ownership: TrustChange borrows the new trust store.
#ifndef SOTTO_CRYPTO_PKI_MEMBER_TRUST_H_
#define SOTTO_CRYPTO_PKI_MEMBER_TRUST_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/certificate.h"

namespace sotto {

struct VerifiedMember {
  CertificateRef certificate;  // compact
  std::string name;
};

// TrustStore::Verify for a node, followed by Certificate::Compact.
absl::StatusOr<VerifiedMember> VerifyMember(const TrustStore& trust,
                                            const CertificateRef& certificate, int64_t now_unix_s,
                                            int64_t grace_s);

class TrustChange {
 public:
  TrustChange(const TrustStore& former, const TrustStore& next, int64_t now_unix_s);

  // The verdict of `next` on a member that `former` accepted. Empty: call VerifyMember.
  std::optional<absl::Status> QuickVerdict(const Certificate& certificate, const std::string& name);

 private:
  std::optional<absl::Status> VerdictOnSigner(const Certificate& certificate) const;

  const TrustStore& next_;
  const int64_t now_unix_s_;
  const bool is_comparable_;  // the stores differ only in their CAs and cluster records
  const bool is_unchanged_;   // both give the same verdicts, as after this node's renewal
  std::map<Hash256, std::optional<absl::Status>> signers_;
};

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_MEMBER_TRUST_H_
