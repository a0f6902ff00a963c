// What lies behind Certificate, TrustStore and Credentials. For crypto/'s .cc files and test
// helpers.
#ifndef SOTTO_CRYPTO_PKI_CERTIFICATE_INTERNAL_H_
#define SOTTO_CRYPTO_PKI_CERTIFICATE_INTERNAL_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "crypto/openssl_internal.h"
#include "crypto/pki/kept_evictions.h"
#include "crypto/pki/member_pattern.h"
#include "crypto/pki/revocation_internal.h"
#include "sotto/certificate.h"
#include "sotto/secret_bytes.h"

namespace sotto {

struct Certificate::Native {
  // The fields that are read often for every member, so that a compact certificate needs no parse.
  struct Summary {
    std::vector<std::string> subject_units;  // the OU values
    int64_t admitted_ms = 0;                 // see AdmittedMsOf
    // Equal for certificates that name the same issuer. It is a cache key and proves nothing.
    uint64_t issuer_id = 0;
    // The public key's place in the DER. The size is 0 unless IsStandardKey holds.
    uint16_t key_offset = 0;
    uint16_t key_size = 0;
    bool is_vouched = false;
  };

  // `parsed` was read from `der`. CERT_UNREADABLE: the key or the dates cannot be read.
  static absl::StatusOr<CertificateRef> Make(internal::X509Ptr parsed, std::string_view der);
  // Certificate::Compact, which also sets `signer` unless `ca` is null.
  static CertificateRef Compact(const CertificateRef& certificate, CertificateRef ca);

  // Null after Certificate::Compact. CAs and Credentials always have it; otherwise use X509Of.
  internal::X509Ptr x509;
  Summary summary{};
  // The root CA whose signature VerifyMember has checked. Null if unknown, or if an intermediate CA
  // signed the certificate.
  CertificateRef signer{};
};

struct TrustStore::Native {
  internal::X509StorePtr store;
  internal::RevocationLists revoked;
  Hash256 revoked_hash;  // of the lists' text
  // The bundle has an intermediate without the root above it, which then is where a chain ends.
  bool has_anchor_below_root = false;
  MemberPattern members;
  KeptEvictions kept;
};

struct Credentials::Native {
  // Use this instead of the members. Keep the result only while you sign.
  absl::StatusOr<internal::EvpPkeyPtr> LoadKey() const;

  internal::EvpPkeyPtr key;  // null for a CA, because a core file would contain it
  SecretBytes ca_key_pem;
};

namespace internal {

struct FreeX509Stack {
  void operator()(STACK_OF(X509) * stack) const { sk_X509_free(stack); }
};
// A stack that owns itself and none of the certificates in it.
using X509StackView = std::unique_ptr<STACK_OF(X509), FreeX509Stack>;
// The libraries count in different types.
inline int CountOf(const STACK_OF(X509) * stack) { return static_cast<int>(sk_X509_num(stack)); }

// The longest chain that is looked at: leaf, three intermediates and the root (see kVerifyDepth).
inline constexpr int kChainMax = 8;
inline constexpr int kVerifyDepth = 4;
inline constexpr int kSecurityLevel = 2;  // 112 bits: RSA 2048, no SHA-1

// A refusal, with what OpenSSL is to tell the other end by its alert (an X509_V_ERR_).
struct Refusal {
  absl::Status status;
  int x509_error = X509_V_OK;
};

// TrustStore::Verify on OpenSSL's objects; `untrusted` may be null. `*refusal` is set on failure.
// `*signer` is set if a root CA of `trust` has signed `leaf` directly.
absl::StatusOr<CertificateIdentity> VerifyX509(const TrustStore& trust, X509* leaf,
                                               STACK_OF(X509) * untrusted, CertificateRole role,
                                               int64_t now_unix_s, int64_t grace_s,
                                               Refusal* refusal, CertificateRef* signer = nullptr);
// Refuses a node that was evicted or replaced.
Refusal CheckEviction(const TrustStore& trust, const std::string& name, int64_t admitted_ms);

struct AlternativeName {
  enum Type : uint8_t { kDns, kUri };
  Type type = kDns;
  std::string value;

  bool IsSottoUri() const { return type == kUri && value.starts_with("sotto:"); }
};
// The subject alternative names. Other types of names are left out.
std::vector<AlternativeName> AlternativeNamesIn(const X509* x509);
// The one sotto URI of a certificate: CERT_NO_IDENTITY.
absl::StatusOr<CertificateIdentity> IdentityOf(const X509* x509);

// The private key of a PEM text; never asks for a passphrase. KEY_FILE_UNREADABLE.
absl::StatusOr<EvpPkeyPtr> PrivateKeyFromPem(std::string_view pem);
// Shares `x509`. Null if it has more than Certificate::kDerBytesMax.
CertificateRef CertificateOf(X509* x509);
// The parsed form, never null. A compact certificate is parsed again.
X509Ptr X509Of(const Certificate& certificate);

// Encodes `object` with `encode`, one of OpenSSL's i2d functions. Empty on failure.
template <typename Encode, typename T>
std::string DerOf(Encode encode, T* object) {
  uint8_t* bytes = nullptr;
  const int size = encode(object, &bytes);
  if (size <= 0) return {};
  std::string der(reinterpret_cast<const char*>(bytes), static_cast<size_t>(size));
  OPENSSL_free(bytes);
  return der;
}

absl::StatusOr<int64_t> UnixTime(const ASN1_TIME* time);
// Lowercase hexadecimal digits. Empty if `number` is null.
std::string IntegerHex(const ASN1_INTEGER* number);
std::string NameText(const X509_NAME* name);
std::string_view ViewOf(const ASN1_STRING* text);
std::vector<std::string> SubjectUnitsOf(const X509* x509);  // the OU values
// The start of the OU that names a member's group.
inline constexpr char kGroupUnit[] = "sotto-group:";

// A serial number that tells when the host was let in: this mark, that moment in milliseconds, and
// random bytes.
inline constexpr std::array<uint8_t, 4> kAdmissionMark = {'s', 'o', 't', '1'};
inline constexpr size_t kAdmissionBytes = 6;
inline constexpr size_t kAdmissionSerialBytes = 20;
// 0: it does not tell.
int64_t AdmittedMsOf(const X509* x509);

// "EC P-256", "ED25519", "RSA 2048".
std::string KeyTextOf(EVP_PKEY* key);
bool IsP256(EVP_PKEY* key);
bool IsEd25519(EVP_PKEY* key);
bool IsRsaKey(EVP_PKEY* key);
bool IsP384Key(EVP_PKEY* key);

}  // namespace internal
}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_CERTIFICATE_INTERNAL_H_
