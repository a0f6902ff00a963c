#include "crypto/pki/ca_rotation.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "crypto/openssl_internal.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/certificate_request_internal.h"
#include "crypto/pki/succession.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

constexpr char kNew[] = "ca-new";
constexpr char kRetired[] = "ca-retired";
constexpr char kCross[] = "ca-cross";
constexpr char kLockOut[] = "ca-lock-out";

// Without the CA's serial number, OpenSSL 4.0.0 to 4.0.2 take a cross certificate for a self-signed
// one. The name of the CA's issuer is omitted: it can differ in that CA's cross certificate.
bool SetAuthorityKeyId(X509* cross, X509* ca) {
  const std::unique_ptr<AUTHORITY_KEYID, internal::OpenSslFree<AUTHORITY_KEYID_free>> id(
      AUTHORITY_KEYID_new());
  if (!id) return false;
  if (const ASN1_OCTET_STRING* key_id = X509_get0_subject_key_id(ca)) {
    id->keyid = ASN1_OCTET_STRING_dup(key_id);
    if (id->keyid == nullptr) return false;
  }
  id->serial = ASN1_INTEGER_dup(X509_get0_serialNumber(ca));
  return id->serial != nullptr && X509_add1_ext_i2d(cross, NID_authority_key_identifier, id.get(),
                                                    0, X509V3_ADD_REPLACE) == 1;
}

// The subject and key of `successor`, issued by `ca`. The CAs of a cluster have the same subject,
// so the result is self-issued and does not count against the path length of 0 (RFC 5280, 6.1.4).
absl::StatusOr<std::string> CrossSign(const Credentials& ca, const Certificate& successor) {
  X509* const issuer = ca.certificate()->native().x509.get();
  SOTTO_ASSIGN_OR_RETURN(const internal::EvpPkeyPtr loaded, ca.native().LoadKey());
  EVP_PKEY* const key = loaded.get();
  const internal::X509Ptr cross(X509_dup(successor.native().x509.get()));
  if (!cross) return internal::MakeFailed("out of memory");
  const bool is_signed = SetAuthorityKeyId(cross.get(), issuer) &&
                         X509_set_issuer_name(cross.get(), X509_get_subject_name(issuer)) == 1 &&
                         X509_sign(cross.get(), key, internal::DigestFor(key)) > 0;
  std::string der = is_signed ? internal::DerOf(i2d_X509, cross.get()) : "";
  if (der.empty()) return internal::MakeFailed("the new CA could not be cross-signed");
  return der;
}

}  // namespace

std::string CaFingerprint(const Certificate& ca) {
  return absl::BytesToHexString(AuthorityName(ca));
}

CertificateRef FindCa(const TrustStore& trust, std::string_view fingerprint) {
  for (const CertificateRef& ca : trust.authorities()) {
    if (CaFingerprint(*ca) == fingerprint) return ca;
  }
  return nullptr;
}

CertificateRef NewestCa(const TrustStore& trust) {
  const std::vector<CertificateRef>& cas = trust.authorities();
  return *std::find_if(cas.begin(), cas.end(),
                       [&](const CertificateRef& ca) { return IsYoungest(*ca, cas); });
}

bool IsRotatingCa(const TrustStore& trust) {
  const RecordEntry* entry = trust.record().Find(kNew, CaFingerprint(*NewestCa(trust)));
  if (entry == nullptr) return false;
  return std::any_of(
      trust.authorities().begin(), trust.authorities().end(),
      [&](const CertificateRef& ca) { return entry->value.starts_with(CaFingerprint(*ca)); });
}

bool IsLockedOut(const TrustStore& trust, std::string_view member) {
  const RecordEntry* entry = trust.record().Find(kLockOut, member);
  return entry != nullptr && entry->value == CaFingerprint(*NewestCa(trust));
}

absl::StatusOr<PemPair> CreateSuccessor(const TrustStore& trust, int64_t now_unix_s) {
  if (trust.record().Entries(kRetired).size() + trust.authorities().size() >=
      ClusterRecord::kEntriesPerKindMax) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCaRotationRefused,
                        "the cluster's list of current and former CAs is full. Use sotto ca rotate "
                        "--compromised, which starts a new list");
  }
  const CertificateRef newest = NewestCa(trust);
  const int64_t created = newest->not_before_unix_s() + 1 + kBackdateS;
  const SigningKeyKind kind =
      newest->KeyText() == "ED25519" ? SigningKeyKind::kEd25519 : SigningKeyKind::kP256;
  return CreateAuthority(trust.cluster(), kind, created,
                         std::max<int64_t>(now_unix_s - created, 0) + kAuthorityValidS);
}

absl::StatusOr<std::string> SignSuccession(const Credentials& ca, const TrustStore& trust,
                                           const Certificate& successor) {
  const std::string subject = CaFingerprint(successor);
  SOTTO_ASSIGN_OR_RETURN(
      const std::string introduced,
      SignRecordEntry(ca, trust.cluster(),
                      {kNew, subject, 1, CaFingerprint(*ca.certificate()) + successor.der()}));
  SOTTO_ASSIGN_OR_RETURN(const std::string der, CrossSign(ca, successor));
  SOTTO_ASSIGN_OR_RETURN(const std::string cross,
                         SignRecordEntry(ca, trust.cluster(), {kCross, subject, 1, der}));
  return introduced + cross;
}

absl::StatusOr<std::string> SignRecordAgain(const Credentials& ca, const TrustStore& trust) {
  const ClusterRecord& record = trust.record();
  const std::string text = record.Text();
  ClusterRecord done;
  done.Merge(text, trust.cluster(), std::vector{ca.certificate()});
  std::string lines;
  for (const std::string& name : record.evictions().Names()) {
    if (done.evictions().UntilMs(name) != 0) continue;
    SOTTO_ASSIGN_OR_RETURN(const std::string line, SignEviction(ca, trust.cluster(), name,
                                                                record.evictions().UntilMs(name)));
    lines += line;
  }
  for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipEmpty())) {
    if (line.front() != '+') continue;
    const std::vector<std::string> words = absl::StrSplit(line.substr(1), ' ');
    const std::string& kind = words[0];
    const bool is_of_old_ca =
        kind == kNew || kind == kRetired || kind == kCross || kind == "issuer";
    if (is_of_old_ca || done.Find(kind, words[1]) != nullptr) continue;
    SOTTO_ASSIGN_OR_RETURN(const std::string again,
                           SignRecordEntry(ca, trust.cluster(), *record.Find(kind, words[1])));
    lines += again;
  }
  return lines;
}

absl::StatusOr<std::string> SignLockOut(const Credentials& ca, const TrustStore& trust,
                                        const std::string& member) {
  const CertificateRef newest = NewestCa(trust);
  const int64_t version = std::max<int64_t>(newest->not_before_unix_s(), 1);
  const RecordEntry* former = trust.record().Find(kLockOut, member);
  return SignRecordEntry(ca, trust.cluster(),
                         {kLockOut, member, std::max(version, former ? former->version + 1 : 0),
                          CaFingerprint(*newest)});
}

absl::StatusOr<std::string> SignRetirement(const Credentials& ca, const TrustStore& trust) {
  const std::string signer = CaFingerprint(*ca.certificate());
  std::string lines;
  for (const CertificateRef& old : trust.authorities()) {
    if (CaFingerprint(*old) == signer) continue;
    SOTTO_ASSIGN_OR_RETURN(
        const std::string line,
        SignRecordEntry(ca, trust.cluster(), {kRetired, CaFingerprint(*old), 1, signer}));
    lines += line;
  }
  return lines;
}

}  // namespace sotto
