#include "crypto/pki/succession.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509.h>

#include <algorithm>
#include <utility>

#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/limited_groups.h"

namespace sotto {
namespace {

bool IsOlder(const Certificate& one, const Certificate& other) {
  const auto age = [](const Certificate& authority) {
    return std::pair(authority.not_before_unix_s(), AuthorityName(authority));
  };
  return age(one) < age(other);
}

}  // namespace

CertificateRef SignerOf(const Certificate& certificate,
                        std::span<const CertificateRef> authorities) {
  const CertificateRef& known = certificate.native().signer;
  const internal::X509Ptr x509 = known ? nullptr : internal::X509Of(certificate);
  const auto signer = std::ranges::find_if(authorities, [&](const CertificateRef& ca) {
    EVP_PKEY* key = X509_get0_pubkey(ca->native().x509.get());
    if (known) return EVP_PKEY_eq(key, X509_get0_pubkey(known->native().x509.get())) == 1;
    return X509_verify(x509.get(), key) == 1;
  });
  ERR_clear_error();
  return signer == authorities.end() ? nullptr : *signer;
}

std::string AuthorityName(const Certificate& authority) {
  const auto& bytes = authority.sha256().bytes;
  return std::string(bytes.begin(), bytes.end());
}

bool IsSuccessor(std::string_view name, const Certificate& used,
                 std::span<const CertificateRef> authorities) {
  const auto successor =
      std::find_if(authorities.begin(), authorities.end(),
                   [name](const CertificateRef& one) { return AuthorityName(*one) == name; });
  if (successor == authorities.end()) return false;
  // A CA that was renewed with the same key already validates `used`.
  if (SignerOf(used, std::span(&*successor, 1)) != nullptr) return false;
  const CertificateRef signer = SignerOf(used, authorities);
  return signer != nullptr && IsOlder(*signer, **successor);
}

bool WantsEarlyRenewal(std::string_view name, const Certificate& used, const TrustStore& trust) {
  if (IsSuccessor(name, used, trust.authorities())) return true;
  if (!LacksRuleMark(trust.record(), used)) return false;
  // A request tells an issuer that the member trusts its CA, so an unknown CA must not get one.
  const CertificateRef signer = SignerOf(used, trust.authorities());
  return signer == nullptr || AuthorityName(*signer) == name;
}

bool IsYoungest(const Certificate& authority, std::span<const CertificateRef> authorities) {
  return std::none_of(authorities.begin(), authorities.end(),
                      [&](const CertificateRef& other) { return IsOlder(authority, *other); });
}

}  // namespace sotto
