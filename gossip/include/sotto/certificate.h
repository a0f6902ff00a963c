// X.509 certificates as sotto reads them: who it names, in which role, until when.
//
// Identity is one URI SAN, sotto://<cluster>/node/<name> or sotto://<cluster>/admin/<name>. Other
// certificates need vouching (docs/company-certificates.md). This header has no OpenSSL type.
// Threads: immutable after parsing; share freely.
#ifndef SOTTO_GOSSIP_INCLUDE_SOTTO_CERTIFICATE_H_
#define SOTTO_GOSSIP_INCLUDE_SOTTO_CERTIFICATE_H_

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "sotto/cluster_record.h"
#include "sotto/eviction.h"
#include "sotto/member.h"

namespace sotto {

enum class CertificateRole : uint8_t { kNode, kAdmin };

struct CertificateIdentity {
  std::string cluster;
  CertificateRole role = CertificateRole::kNode;
  std::string name;
};

// "sotto://edge-prod/node/gw-1".
std::string ToUri(const CertificateIdentity& identity);
// The reverse, exact to the byte. INVALID_ARGUMENT CERT_NO_IDENTITY.
absl::StatusOr<CertificateIdentity> ParseIdentityUri(std::string_view uri);
// "node", "admin".
std::string_view ToString(CertificateRole role);

class Certificate {
 public:
  static constexpr size_t kDerBytesMax = 4096;

  struct Native;  // holds OpenSSL's objects

  // INVALID_ARGUMENT CERT_UNREADABLE: not one certificate, or too long.
  static absl::StatusOr<std::shared_ptr<const Certificate>> FromDer(std::span<const uint8_t> der);
  // The same of what OpenSSL has parsed.
  static absl::StatusOr<std::shared_ptr<const Certificate>> FromNative(Native native);
  // The first certificate of a PEM text, or all of them: whole, or refused with the line of the
  // damage.
  static absl::StatusOr<std::shared_ptr<const Certificate>> FromPem(std::string_view pem);
  static absl::StatusOr<std::vector<std::shared_ptr<const Certificate>>> AllFromPem(
      std::string_view pem);
  // The same certificate without OpenSSL's parsed form, which takes about 5 KB. Use it to keep many
  // certificates. Identity, IsSelfIssued, SerialHex, the *Text methods, ToPem, SignerOf and
  // TrustStore::Verify then parse the DER on each call. A CA certificate is returned unchanged. So
  // is a certificate whose key is not P-256 or Ed25519 in the standard encoding.
  static std::shared_ptr<const Certificate> Compact(
      const std::shared_ptr<const Certificate>& certificate);
  ~Certificate();

  // INVALID_ARGUMENT CERT_NO_IDENTITY: no sotto URI, more than one, or a malformed one; a CN-only
  // certificate ends here.
  absl::StatusOr<CertificateIdentity> Identity() const;

  const std::string& der() const { return der_; }
  std::string CopyDer() const { return der_; }
  const Hash256& sha256() const { return sha256_; }  // of the DER
  int64_t not_before_unix_s() const { return not_before_; }
  int64_t not_after_unix_s() const { return not_after_; }
  bool IsAuthority() const;
  bool IsSelfIssued() const;  // subject and issuer are one name, as a root's are
  std::string SubjectText() const;
  std::string IssuerText() const;
  std::string SerialHex() const;
  std::string KeyText() const;  // "EC P-256", "ED25519", …
  std::string PublicKeyDer() const;

  // ECDSA P-256 over SHA-256, or Ed25519, by the key's kind; 64 bytes either way. ECDSA's are r ||
  // s with the low s, so that nobody else can turn a signature into another one. Another kind of
  // key verifies nothing, and is refused by TrustStore.
  bool VerifySignature(std::string_view message, std::string_view signature) const;

  const Native& native() const { return *native_; }

 private:
  Certificate();
  std::unique_ptr<Native> native_;
  std::string der_;
  Hash256 sha256_;
  int64_t not_before_ = 0;
  int64_t not_after_ = 0;
};
using CertificateRef = std::shared_ptr<const Certificate>;

std::string ToPem(const Certificate& certificate);

// Given as the moment of a verdict: the dates of certificates do not count.
inline constexpr int64_t kAnyTime = INT64_MIN;

// Intermediates that were seen in chains that hold.
class IssuerPool;
std::shared_ptr<IssuerPool> MakeIssuerPool();

// A revocation list as it was loaded.
struct RevocationListInfo {
  std::string issuer;
  std::string number;  // in hex; empty: it has none
  int64_t this_update_unix_s = 0;
  int64_t next_update_unix_s = 0;  // 0: it names none
  size_t revoked = 0;
  Hash256 sha256;  // of the DER
  // Signed by a known CA. Another list revokes nobody.
  bool counts = false;
  Hash256 signer{};  // the hash of that CA's certificate, because two CAs can have one name
};

// Who may speak for the cluster: the CA bundle and, if there are any, its revocation lists and
// evictions.
// Immutable but for the intermediates it comes across; a change makes a new store with a higher
// generation, and verdicts are redone.
//
// A list revokes whom it names, past its date too, and refuses nobody else. A CA without a list
// revokes nobody.
class TrustStore {
 public:
  // CA_UNREADABLE: no certificate in `ca_pem`, a damaged one, or one that is not a CA.
  // CRL_UNREADABLE: not a list, or a damaged or forged one. No system roots, ever.
  // If `issuers` is null, it creates a pool. `evicted` has the cluster record and kept evictions.
  // `members`: as the setting sync.tls.members; OPTIONS_INVALID if it is malformed.
  static absl::StatusOr<std::shared_ptr<const TrustStore>> Create(
      std::string_view ca_pem, std::string_view crl_pem, std::string_view cluster,
      uint64_t generation, std::shared_ptr<IssuerPool> issuers = nullptr,
      std::string_view evicted = {}, std::string_view members = {});
  ~TrustStore();

  // Whether `certificate` (with `chain`, intermediates) speaks for a member of this cluster in
  // `role` at `now_unix_s`. The identity if so; else PERMISSION_DENIED or UNAUTHENTICATED with one
  // of
  //   CERT_UNTRUSTED (another CA, though of the same name; self-signed; a leaf used as CA; too
  //   deep), CERT_EXPIRED, CERT_NOT_YET_VALID, CERT_REVOKED, CERT_WRONG_USAGE (either EKU lacking;
  //   CA as leaf), CERT_NO_USAGE (no EKU at all), CERT_NO_IDENTITY, CERT_OTHER_CLUSTER,
  //   CERT_WRONG_ROLE, CERT_WEAK_KEY, CERT_KEY_KIND (neither P-256 nor Ed25519)
  // `now_unix_s` may be kAnyTime. `grace_s`: how long past its end the certificate itself is still
  // taken. Intermediates of a chain that holds are kept for later verdicts. They only supply
  // issuers that `chain` lacks, so they never change the verdict on a complete chain.
  absl::StatusOr<CertificateIdentity> Verify(const Certificate& certificate,
                                             std::span<const CertificateRef> chain,
                                             CertificateRole role, int64_t now_unix_s,
                                             int64_t grace_s = 0) const;

  // Keeps an intermediate CA that stands under one of the bundle; CERT_UNTRUSTED if it does not.
  absl::Status LearnIssuer(const CertificateRef& authority, int64_t now_unix_s) const;
  // The intermediates that lead from `certificate` to the bundle, as far as they are known: what
  // another member may lack to judge it.
  std::vector<CertificateRef> IssuersOf(const Certificate& certificate) const;
  const std::shared_ptr<IssuerPool>& issuers() const { return issuers_; }

  uint64_t generation() const { return generation_; }
  // Of what it was made of, the generation apart: equal ones give equal verdicts.
  const Hash256& fingerprint() const { return fingerprint_; }
  const std::string& cluster() const { return cluster_; }
  const std::vector<CertificateRef>& authorities() const { return authorities_; }
  std::vector<RevocationListInfo> RevocationLists() const;
  const Evictions& evictions() const { return record_.evictions(); }
  const ClusterRecord& record() const { return record_; }

  struct Native;
  const Native& native() const { return *native_; }

 private:
  TrustStore();
  std::unique_ptr<Native> native_;
  std::vector<CertificateRef> authorities_;
  std::shared_ptr<IssuerPool> issuers_;
  std::string cluster_;
  ClusterRecord record_;
  Hash256 fingerprint_;
  uint64_t generation_ = 0;
};
using TrustStoreRef = std::shared_ptr<const TrustStore>;

// A certificate with its private key: what this node signs statements and shows in TLS with.
class Credentials {
 public:
  // CERT_UNREADABLE, KEY_FILE_UNREADABLE, CERT_KEY_MISMATCH (the key is no certificate's here).
  // `cert_pem` holds the leaf and its intermediates, in any order: the leaf is the key's, and of
  // several the one that ends last. What leads nowhere (a root, an older leaf) is left out.
  static absl::StatusOr<std::shared_ptr<const Credentials>> FromPem(std::string_view cert_pem,
                                                                    std::string_view key_pem);
  ~Credentials();

  const CertificateRef& certificate() const { return certificate_; }
  const std::vector<CertificateRef>& chain() const { return chain_; }
  // 64 bytes, as Certificate::VerifySignature takes them. INTERNAL: OpenSSL refused.
  absl::StatusOr<std::string> Sign(std::string_view message) const;
  // A new P-256 key with a certificate for `identity`, for which this key vouches. The verifier
  // decides whether it may. SIGN_FAILED, CERT_MAKE_FAILED, CERT_UNREADABLE (too long).
  absl::StatusOr<std::shared_ptr<const Credentials>> Vouch(
      const CertificateIdentity& identity) const;

  struct Native;
  const Native& native() const { return *native_; }

 private:
  Credentials();
  std::unique_ptr<Native> native_;
  CertificateRef certificate_;
  std::vector<CertificateRef> chain_;
};
using CredentialsRef = std::shared_ptr<const Credentials>;

}  // namespace sotto

#endif  // SOTTO_GOSSIP_INCLUDE_SOTTO_CERTIFICATE_H_
