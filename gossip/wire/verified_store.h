// What has been verified under one trust store: certificates with their verdicts, statements by
// hash. Several nodes of one process may share it (SharedCache), and then pay for each once.
//
// Bounded: the least recently used go first, and of one name's certificates the one that ends
// first. Verdicts on certificates are made anew after kVerdictS. A statement that nothing else
// refers to is outdated, and the store keeps few of those.
// Threads: safe, one lock for a few look-ups; certificates and signatures are checked outside it.
// Trust: whoever shares it believes what the others have verified, so it is for one process only.
#ifndef SOTTO_GOSSIP_WIRE_VERIFIED_STORE_H_
#define SOTTO_GOSSIP_WIRE_VERIFIED_STORE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "gossip/wire/lru_set.h"
#include "sotto/certificate.h"
#include "sotto/member.h"
#include "sotto/statement.h"

namespace sotto {

struct VerifiedStoreOptions {
  size_t certificates_max = 65'536;
  size_t certificates_per_name_max = 4;  // renewals overlap; older ones go
  size_t statements_max = 65'536;
  // What members say has a place of its own, so that a flood of it pushes out no membership.
  size_t said_max = 4'096;
};

// A certificate that the trust store accepts for a node.
struct TrustedCertificate {
  CertificateRef certificate;  // compact
  std::string name;            // of the node
  int64_t verdict_until_unix_s = 0;
};

class VerifiedStore {
 public:
  // A verdict on a certificate is made anew after this long: revocation lists and chains run out.
  static constexpr int64_t kVerdictS = 600;

  explicit VerifiedStore(TrustStoreRef trust, VerifiedStoreOptions options = {});

  const TrustStoreRef& trust() const { return trust_; }

  // Empty with `*why` OK: it is not held. Empty with an error: it is no longer good, and was
  // forgotten.
  std::optional<TrustedCertificate> FindTrusted(const Hash256& hash, int64_t now_unix_s,
                                                absl::Status* why);
  // Verifies and stores the certificate. Empty, with `*why` set, if the trust store refuses it.
  std::optional<TrustedCertificate> AddCertificate(const CertificateRef& certificate,
                                                   int64_t now_unix_s, absl::Status* why);
  // Stores a verdict of another store that also holds under this trust store.
  void Adopt(const TrustedCertificate& trusted);
  // Whatever its verdict's age; null if it is not held.
  CertificateRef FindCertificate(const Hash256& hash);
  bool HoldsCertificate(const Hash256& hash) const;

  StatementRef FindStatement(const Hash256& hash);
  // Returns the one that is held, if another node of this process was quicker.
  StatementRef Remember(StatementRef statement);

  // All certificates, and all statements of membership, the least recently used first.
  std::vector<TrustedCertificate> Certificates() const;
  std::vector<StatementRef> Statements() const;
  size_t certificates() const;
  size_t statements() const;

 private:
  struct KeyOf {
    const Hash256& operator()(const TrustedCertificate& one) const {
      return one.certificate->sha256();
    }
    const Hash256& operator()(const StatementRef& one) const { return one->hash; }
  };

  struct StatementPool {
    void DropOutdated(size_t kept_min);

    LruSet<StatementRef, KeyOf> held;
    size_t additions_until_sweep = 0;
  };

  absl::StatusOr<TrustedCertificate> Judge(const CertificateRef& certificate, int64_t now_unix_s);
  void Keep(const TrustedCertificate& trusted);
  void Erase(Hash256 hash);  // by value: callers name it by what is erased

  const TrustStoreRef trust_;
  const VerifiedStoreOptions options_;
  mutable std::mutex mutex_;
  LruSet<TrustedCertificate, KeyOf> certificates_;
  // Points into `certificates_`, sorted by name. Entries with one name are in insertion order.
  std::vector<const TrustedCertificate*> certificates_by_name_;
  StatementPool membership_;
  // Events, queries, answers and state heads. They must not push out membership statements.
  StatementPool short_lived_;
};

// The stores of one process, one for each trust (CA bundle, revocation list, cluster), for as long
// as a node uses it. Threads: safe.
class SharedCache {
 public:
  std::shared_ptr<VerifiedStore> For(const TrustStoreRef& trust);
  // What the trust stores of these nodes are made with.
  const std::shared_ptr<IssuerPool>& issuers() const { return issuers_; }

 private:
  const std::shared_ptr<IssuerPool> issuers_ = MakeIssuerPool();
  std::mutex mutex_;
  std::map<Hash256, std::weak_ptr<VerifiedStore>> stores_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_WIRE_VERIFIED_STORE_H_
