// An authority that renews certificates: its folder, `authority` below the state folder, laid out
// as `sotto certs` lays out one, so that what it has issued can be looked at and revoked there.
//
// Threads: as plain functions; they block on the disk. One process writes into the folder.
#ifndef SOTTO_STORE_CERTIFICATES_ISSUER_H_
#define SOTTO_STORE_CERTIFICATES_ISSUER_H_

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/certificate.h"
#include "gossip/base/clock.h"
#include "gossip/base/descriptor.h"

namespace sotto {

std::string AuthorityFolderIn(const std::string& state_dir);

// Makes this node an issuer, or replaces its CA. Codes of MakeFolders and AtomicWrite.
absl::Status InstallAuthority(const std::string& state_dir, const PemPair& authority);

// Copies DIR/NAME.crt to DIR/former/NAME-SERIAL.crt, where it can still be revoked; OK where there
// is none. One that cannot be read stays.
absl::Status SetFormerAside(const std::string& folder, const std::string& name);

// Whether a member's certificate may lie in such a folder: ca.crt is the authority's own.
// INVALID_ARGUMENT MEMBER_NAME_INVALID.
absl::Status CheckIssuedName(std::string_view name);

// Held while somebody writes into an authority's folder, here or in another process. Blocks until
// then; where the folder cannot be locked, nobody waits.
class AuthorityLock {
 public:
  explicit AuthorityLock(const std::string& folder);
  AuthorityLock(const AuthorityLock&) = delete;
  AuthorityLock& operator=(const AuthorityLock&) = delete;

 private:
  const Descriptor fd_;
};

// FAILED_PRECONDITION ISSUER_NOT_TRUSTED: who trusts `ca_pem` takes nothing that this authority
// signs.
absl::Status CheckTrustedAuthority(std::string_view authority_pem, std::string_view ca_pem);

// What a join token adds to a new certificate.
struct Admission {
  int64_t earliest_ms = 0;  // lower bound for the admission time
  GroupMark mark = {};
  bool is_former_revoked = false;  // the name's last certificate need not be kept in former/
};

class Issuer {
 public:
  // NOT_FOUND FILE_MISSING: this node is none. Codes of ReadSecretFile.
  // `also_owner` as in FileRules.
  static absl::StatusOr<Issuer> Open(const std::string& state_dir,
                                     std::optional<uid_t> also_owner = std::nullopt);
  // … and FAILED_PRECONDITION ISSUER_NOT_TRUSTED where members, who trust `ca_pem`, would take
  // nothing that it signs. Codes of Credentials::FromPem: the files are damaged.
  static absl::StatusOr<Issuer> OpenTrusted(const std::string& state_dir, std::string_view ca_pem);
  // … for whoever cannot go on without one: FAILED_PRECONDITION NO_ISSUER where this node is none.
  static absl::StatusOr<Issuer> Require(const std::string& state_dir, std::string_view ca_pem);
  ~Issuer();
  Issuer(Issuer&&) = default;
  Issuer& operator=(Issuer&&) = default;

  // A certificate for a host that is let in now: for the key of a request
  // (certificate_request.h), written to NAME.crt before it
  // is returned; the one that lies there, where it is for this key and not yet due. Codes of
  // CheckIssuedName, SignCertificateRequest and AtomicWrite; FAILED_PRECONDITION CERT_EXPIRED: the
  // authority has ended; PERMISSION_DENIED CERT_REVOKED: what this key had was revoked.
  absl::StatusOr<CertificateRef> Sign(const CertificateIdentity& member, std::string_view request,
                                      std::string_view challenge = {}, Admission admission = {},
                                      int64_t now_unix_ms = UnixMillis()) const;
  // The same for a member that has `present`: it keeps its admission time and its GroupMark.
  absl::StatusOr<CertificateRef> Renew(const CertificateIdentity& member,
                                       const Certificate& present, std::string_view request,
                                       int64_t now_unix_s = UnixSeconds()) const;

  // The line that throws this member out, who was let in no later than `admitted_ms`, whatever this
  // host's clock says (crypto/pki/eviction.h). Codes of SignEviction.
  absl::StatusOr<std::string> Evict(const CertificateIdentity& member, int64_t admitted_ms,
                                    int64_t now_unix_ms = UnixMillis()) const;

  // … of all admissions up to just that moment.
  absl::StatusOr<std::string> EvictUntil(const CertificateIdentity& member, int64_t until_ms) const;

  // The signed line for an entry of the cluster record. Codes of SignRecordEntry.
  absl::StatusOr<std::string> SignEntry(const std::string& cluster, const RecordEntry& entry) const;

  // What was issued last to that name; null: nothing that is known here.
  CertificateRef LastIssued(const std::string& name) const;
  // Whether the list in this folder revokes it, or its host was thrown out.
  bool IsRevoked(const Certificate& certificate, const std::string& cluster) const;

  const PemPair& authority() const { return authority_; }
  // The parsed CA and key. Null unless OpenTrusted or Require opened this issuer.
  const CredentialsRef& credentials() const { return credentials_; }

 private:
  Issuer(std::string folder, std::string evicted, PemPair authority);
  absl::StatusOr<CertificateRef> SignFor(const CertificateIdentity& member,
                                         std::string_view request, std::string_view challenge,
                                         const Certificate* present, const Admission& admission,
                                         int64_t now) const;
  int64_t LastAdmittedMs(const std::string& name) const;
  absl::Status Judge(const Certificate& certificate, const std::string& cluster) const;

  std::string folder_;
  std::string evicted_;  // lines
  PemPair authority_;
  CredentialsRef credentials_;
};

}  // namespace sotto

#endif  // SOTTO_STORE_CERTIFICATES_ISSUER_H_
