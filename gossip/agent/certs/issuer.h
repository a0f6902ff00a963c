// The CA that issues and renews certificates. Its directory, `authority` in the state directory,
// has the layout of `sotto certs`, so those commands can list and revoke its certificates.
//
// Threads: no mutable state; calls block on the disk. One process at a time writes the directory.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "gossip/base/clock.h"
#include "gossip/base/descriptor.h"
#include "sotto/certificate.h"
#include "sotto/secret_bytes.h"

namespace sotto {

// StateFile::kAuthority, and the CA's two files in it.
std::string AuthorityFolderIn(const std::string& state_dir);
std::string CaKeyPathIn(const std::string& state_dir);
std::string CaCertificatePathIn(const std::string& state_dir);

// Copies DIR/NAME.crt to DIR/former/NAME-SERIAL.crt, so that it can still be revoked. Does nothing
// and returns OK if the file is missing or unreadable.
absl::Status SetFormerAside(const std::string& folder, const std::string& name);

// Checks that NAME.crt can be stored in a CA directory, where ca.crt is reserved for the CA.
// Errors: INVALID_ARGUMENT MEMBER_NAME_INVALID.
absl::Status CheckIssuedName(std::string_view name);

// Serializes writes to a CA directory across threads and processes. The constructor blocks until it
// has the lock. If the directory cannot be locked, it continues without the lock.
class AuthorityLock {
 public:
  explicit AuthorityLock(const std::string& folder);
  AuthorityLock(const AuthorityLock&) = delete;
  AuthorityLock& operator=(const AuthorityLock&) = delete;

 private:
  const Descriptor fd_;
};

// Makes this node an issuer, or replaces its CA. After a failure or a crash, Issuer::Open gives
// either the old CA or the new one. Codes of MakeFolders and AtomicWrite.
absl::Status InstallAuthority(const std::string& state_dir, const PemPair& authority);
absl::Status InstallAuthority(const std::string& state_dir, const PemPair& authority,
                              const AuthorityLock& lock);
// Splits the text of ca.key. It has a certificate only while an installation is unfinished.
PemPair ParseCaKeyFile(std::string_view text);
// The certificate that belongs to the CA key, also while an installation is unfinished.
absl::StatusOr<std::string> ReadCaCertificate(const std::string& state_dir);
// Completes an interrupted InstallAuthority, if there is one. Codes of AtomicWrite.
absl::Status FinishInstallingAuthority(const std::string& state_dir);

// FAILED_PRECONDITION ISSUER_NOT_TRUSTED if members that trust `ca_pem` would reject this CA's
// certificates.
absl::Status CheckTrustedAuthority(std::string_view authority_pem, std::string_view ca_pem);

// What a join token adds to a new certificate.
struct Admission {
  int64_t earliest_ms = 0;  // lower bound for the admission time
  GroupMark mark = {};
  bool is_former_revoked = false;  // the name's last certificate need not be kept in former/
};

class Issuer {
 public:
  // NOT_FOUND FILE_MISSING if this node is not an issuer, and the errors of ReadSecretFile.
  // `also_owner` is as in FileRules.
  static absl::StatusOr<Issuer> Open(const std::string& state_dir,
                                     std::optional<uid_t> also_owner = std::nullopt);
  // Like Open, but also applies CheckTrustedAuthority. Damaged files give the errors of
  // Credentials::FromPem.
  static absl::StatusOr<Issuer> OpenTrusted(const std::string& state_dir, std::string_view ca_pem);
  // Like OpenTrusted, but returns FAILED_PRECONDITION NO_ISSUER if this node is not an issuer.
  static absl::StatusOr<Issuer> Require(const std::string& state_dir, std::string_view ca_pem);
  Issuer(Issuer&&) = default;
  Issuer& operator=(Issuer&&) = default;

  // Issues a certificate for a joining host's request (certificate_request.h), and writes it to
  // NAME.crt before returning. Reuses the stored certificate if it has the same key and is not due
  // for renewal. Errors: those of CheckIssuedName, SignCertificateRequest and AtomicWrite;
  // FAILED_PRECONDITION CERT_EXPIRED if the CA has expired; PERMISSION_DENIED CERT_REVOKED if this
  // key's certificate was revoked.
  absl::StatusOr<CertificateRef> Sign(const CertificateIdentity& member, std::string_view request,
                                      std::string_view challenge = {}, Admission admission = {},
                                      int64_t now_unix_ms = UnixMillis()) const;
  // The same for a member that has `present`: it keeps its admission time and its GroupMark.
  absl::StatusOr<CertificateRef> Renew(const CertificateIdentity& member,
                                       const Certificate& present, std::string_view request,
                                       int64_t now_unix_s = UnixSeconds()) const;

  // The line that throws this member out, who was let in no later than `admitted_ms`, whatever this
  // host's clock says (sotto/eviction.h). Codes of SignEviction.
  absl::StatusOr<std::string> Evict(const CertificateIdentity& member, int64_t admitted_ms,
                                    int64_t now_unix_ms = UnixMillis()) const;

  // Signs an eviction line for exactly the admissions up to `until_ms`.
  absl::StatusOr<std::string> EvictUntil(const CertificateIdentity& member, int64_t until_ms) const;

  // The signed line for an entry of the cluster record. Codes of SignRecordEntry.
  absl::StatusOr<std::string> SignEntry(const std::string& cluster, const RecordEntry& entry) const;

  // The last certificate that this issuer stored for the name, or null.
  CertificateRef LastIssued(const std::string& name) const;
  // The names that LastIssued may have a certificate for, sorted. Empty after an error.
  std::vector<std::string> IssuedNames() const;
  // Whether this CA's revocation list or an eviction revokes the certificate.
  bool IsRevoked(const Certificate& certificate, const std::string& cluster) const;

  // A copy in ordinary memory. Do not keep it while you wait, or a core file may contain the key.
  PemPair authority() const;
  // The parsed CA and key. Null unless OpenTrusted or Require opened this issuer.
  const CredentialsRef& credentials() const { return credentials_; }

 private:
  Issuer(std::string folder, const PemPair& authority);
  absl::StatusOr<CertificateRef> SignFor(const CertificateIdentity& member,
                                         std::string_view request, std::string_view challenge,
                                         const Certificate* present, const Admission& admission,
                                         int64_t now) const;
  int64_t LastAdmittedMs(const std::string& name) const;
  absl::Status Judge(const Certificate& certificate, const std::string& cluster) const;

  std::string folder_;
  std::string evicted_;  // the lines of the cluster record
  std::string certificate_pem_;
  SecretBytes key_pem_;
  CredentialsRef credentials_;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_H_
