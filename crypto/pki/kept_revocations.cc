#include "crypto/pki/kept_revocations.h"

#include <openssl/pem.h>

#include <algorithm>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/certificate_request_internal.h"
#include "crypto/pki/issuer_pool.h"
#include "crypto/pki/revocation_internal.h"
#include "crypto/pki/validity.h"
#include "gossip/base/escape.h"
#include "gossip/base/status_macros.h"
#include "sotto/coded_error.h"

namespace sotto {
namespace {

// The encoded value of an extension. Empty if the list has none.
std::string ListExtension(const X509_CRL* list, int nid) {
  const int at = X509_CRL_get_ext_by_NID(list, nid, -1);
  if (at < 0) return "";
  const ASN1_OCTET_STRING* value = X509_EXTENSION_get_data(X509_CRL_get_ext(list, at));
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(value)),
          static_cast<size_t>(ASN1_STRING_length(value))};
}

internal::IntegerPtr ListNumber(const X509_CRL* list) {
  return internal::IntegerPtr(
      static_cast<ASN1_INTEGER*>(X509_CRL_get_ext_d2i(list, NID_crl_number, nullptr, nullptr)));
}

// Whether `next` is a later edition of `used`, if one CA has signed both. A delta list, or the list
// of another distribution point, covers other certificates.
bool IsLaterEdition(const X509_CRL* next, const X509_CRL* used) {
  if (ListExtension(next, NID_issuing_distribution_point) !=
          ListExtension(used, NID_issuing_distribution_point) ||
      (!ListExtension(next, NID_delta_crl).empty() && ListExtension(used, NID_delta_crl).empty())) {
    return false;
  }
  const auto date = [](const X509_CRL* list) {
    return internal::UnixTime(X509_CRL_get0_lastUpdate(list)).value_or(0);
  };
  const internal::IntegerPtr next_number = ListNumber(next), used_number = ListNumber(used);
  const int order =
      next_number && used_number ? ASN1_INTEGER_cmp(next_number.get(), used_number.get()) : 0;
  // A CA that was restored from a backup has a later date, but a lower number.
  return order > 0 ? date(next) >= date(used) : order == 0 && date(next) > date(used);
}

// The known certificates of the CA that has signed the list.
std::vector<CertificateRef> ListSigners(X509_CRL* list, const TrustStore& trust) {
  std::vector<CertificateRef> known = trust.issuers()->All();
  known.insert(known.end(), trust.authorities().begin(), trust.authorities().end());
  std::erase_if(known, [list](const CertificateRef& ca) { return !internal::IsListOf(list, *ca); });
  return known;
}

// Without a certificate of the CA, only its name and its key identifier can be compared.
std::vector<X509_CRL*> ListsOfSameCa(const internal::RevocationLists& next, const X509_CRL* used,
                                     const std::vector<CertificateRef>& signers) {
  std::vector<X509_CRL*> found;
  for (const internal::ParsedRevocationList& one : next.all()) {
    X509_CRL* list = one.crl.get();
    const bool is_same = signers.empty() ? X509_NAME_cmp(X509_CRL_get_issuer(list),
                                                         X509_CRL_get_issuer(used)) == 0 &&
                                               ListExtension(list, NID_authority_key_identifier) ==
                                                   ListExtension(used, NID_authority_key_identifier)
                                         : internal::IsListOf(list, *signers.front());
    if (is_same) found.push_back(list);
  }
  return found;
}

// The serial numbers, in hex, that `used` revokes and none of `next` does.
std::vector<std::string> MissingSerials(X509_CRL* used, const std::vector<X509_CRL*>& next) {
  std::vector<std::string> missing;
  STACK_OF(X509_REVOKED)* entries = X509_CRL_get_REVOKED(used);
  for (int i = 0; i < static_cast<int>(sk_X509_REVOKED_num(entries)); ++i) {
    const ASN1_INTEGER* serial = X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i));
    const auto revokes = [serial](X509_CRL* list) {
      return X509_CRL_get0_by_serial(list, nullptr, serial) == 1;
    };
    if (revokes(used) && std::ranges::none_of(next, revokes)) {
      missing.push_back(internal::IntegerHex(serial));
    }
  }
  return missing;
}

bool IsTrustedCa(const CertificateRef& ca, const TrustStore& trust) {
  return std::ranges::count(trust.authorities(), ca) > 0 || trust.LearnIssuer(ca, kAnyTime).ok();
}

absl::StatusOr<std::string> ListsToPem(const std::vector<X509_CRL*>& lists) {
  const internal::BioPtr bio(BIO_new(BIO_s_mem()));
  for (X509_CRL* list : lists) {
    if (bio && PEM_write_bio_X509_CRL(bio.get(), list) == 1) continue;
    return CodedError(absl::StatusCode::kInternal, codes::kCrlUnreadable,
                      "cannot encode the revocation lists as PEM");
  }
  return internal::TakeText(bio.get());
}

}  // namespace

absl::StatusOr<KeptRevocations> KeepRevocations(std::string_view used_pem,
                                                std::string_view next_pem,
                                                const TrustStore& trust) {
  internal::RevocationLists used, next;
  if (!used_pem.empty()) SOTTO_RETURN_IF_ERROR(used.Read(used_pem, {}));
  if (!next_pem.empty()) SOTTO_RETURN_IF_ERROR(next.Read(next_pem, {}));
  std::vector<X509_CRL*> lists;
  for (const internal::ParsedRevocationList& one : next.all()) lists.push_back(one.crl.get());
  KeptRevocations kept;
  std::set<std::string> serials;
  for (const internal::ParsedRevocationList& one : used.all()) {
    X509_CRL* list = one.crl.get();
    const std::vector<CertificateRef> signers = ListSigners(list, trust);
    const std::vector<X509_CRL*> of_same_ca = ListsOfSameCa(next, list, signers);
    const bool is_company = signers.empty() || IsOutside(*signers.front());
    const auto replaces = [list](const X509_CRL* other) { return IsLaterEdition(other, list); };
    if (is_company && std::ranges::any_of(of_same_ca, replaces)) continue;
    const std::vector<std::string> missing = MissingSerials(list, of_same_ca);
    if (missing.empty()) continue;
    lists.push_back(list);
    serials.insert(missing.begin(), missing.end());
    kept.example = absl::StrCat("serial number ", missing.front(), " of ",
                                ReadableName(internal::NameText(X509_CRL_get_issuer(list))));
    for (const CertificateRef& ca : signers) kept.has_trusted_ca |= IsTrustedCa(ca, trust);
  }
  ERR_clear_error();
  kept.serials = serials.size();
  if (serials.empty()) return kept;
  SOTTO_ASSIGN_OR_RETURN(kept.pem, ListsToPem(lists));
  return kept;
}

}  // namespace sotto
