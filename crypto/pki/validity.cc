#include "crypto/pki/validity.h"

#include <openssl/x509v3.h>

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/civil_time.h"
#include "crypto/pki/authority.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/vouching.h"
#include "gossip/base/escape.h"
#include "sotto/error_codes.h"
#include "sotto/eviction.h"

namespace sotto {
namespace {

constexpr int64_t kDayS = 86'400;
constexpr int64_t kCertificateAlarmS = 60 * kDayS;
constexpr int64_t kLifeMaxS = kMemberValidS + 30 * kDayS;
// Longer than a member's certificate is valid, so the warning precedes the first shortened one.
constexpr int64_t kRootAlarmS = 3 * 365 * kDayS;
constexpr int64_t kShortLifeS = 35 * kDayS;  // above the default maximum of Vault
constexpr int64_t kListAlarmS = 14 * kDayS;

std::string Day(int64_t unix_s) {
  // absl::FormatTime would add a library that programs must link.
  const absl::CivilSecond time = absl::CivilSecond(1970) + unix_s;
  return absl::StrFormat("%d-%02d-%02d", time.year(), time.month(), time.day());
}

std::string Left(int64_t seconds) {
  if (seconds < 120) return absl::StrCat(seconds, " seconds");
  if (seconds < 3'600) return absl::StrCat(seconds / 60, " minutes");
  return seconds < 2 * kDayS ? absl::StrCat(seconds / 3'600, " hours")
                             : absl::StrCat(seconds / kDayS, " days");
}

int64_t LifetimeOf(const ValidityItem& item) {
  return item.not_after_unix_s - std::max(item.not_before_unix_s, item.issued_unix_s);
}

bool IsShortAndOutside(const ValidityItem& item) {
  return item.is_outside && LifetimeOf(item) <= kShortLifeS;
}

// The warning starts when this part of the lifetime is left.
int64_t WarningDivisor(const ValidityItem& item) {
  if (item.kind == ValidityKind::kList) return item.is_outside ? 20 : 2;
  if (IsShortAndOutside(item)) return 20;
  // cert-manager renews when a third is left, and a manual renewal needs more than a few days.
  return item.is_outside ? 6 : 3;
}

// CreateAuthority makes a root that is restricted to the URIs of one cluster.
bool IsSottoAuthority(const Certificate& certificate) {
  if (!certificate.IsAuthority() || certificate.SubjectText() != certificate.IssuerText()) {
    return false;
  }
  const internal::X509Ptr x509 = internal::X509Of(certificate);
  return X509_get_pathlen(x509.get()) == 0 &&
         X509_get_ext_by_NID(x509.get(), NID_name_constraints, -1) >= 0;
}

int64_t WithoutBackdating(int64_t start_unix_s, int64_t end_unix_s) {
  return start_unix_s + kBackdateS < end_unix_s ? start_unix_s + kBackdateS : start_unix_s;
}

class ValidityChecker {
 public:
  ValidityChecker(std::span<const ValidityItem> items, std::string_view node, int64_t now,
                  std::string_view ca_guide)
      : items_(items), node_(node), now_(now), ca_guide_(ca_guide) {
    // The names that lead up from the node's certificate.
    for (const ValidityItem& item : items_) {
      if (item.kind == ValidityKind::kNode) above_.insert(item.issuer);
    }
    for (size_t round = 0; round < items_.size(); ++round) {
      for (const ValidityItem& item : items_) {
        if (item.kind == ValidityKind::kAuthority && above_.contains(item.subject)) {
          above_.insert(item.issuer);
        }
      }
    }
  }

  std::vector<ValidityFinding> Run() {
    for (const ValidityItem& item : items_) {
      if (item.kind == ValidityKind::kList) {
        LookAtList(item);
      } else {
        LookAtCertificate(item);
      }
    }
    return std::move(findings_);
  }

 private:
  void Add(const ValidityItem& item, ValidityLevel level, std::string_view code, std::string text,
           std::string fix) {
    const bool needs_new_ca = code == codes::kCertExpired || code == codes::kCertExpiresSoon ||
                              code == codes::kCaExpiresSoon;
    if (!ca_guide_.empty() && needs_new_ca && level != ValidityLevel::kNote) {
      text = absl::StrCat(
          item.kind == ValidityKind::kNode ? "the node's certificate" : "the CA " + item.subject,
          code == codes::kCertExpired ? " expired on " : " expires on ", Day(item.not_after_unix_s),
          ". Replace the CA");
      fix = ca_guide_;
    }
    findings_.push_back({level, item.kind, std::string(code), ReadableName(text), ReadableName(fix),
                         item.is_outside});
  }

  // Whether the node's own certificate stands under this name, and under no other authority of it
  // that holds longer.
  bool IsNeeded(const ValidityItem& authority) const {
    return above_.contains(authority.subject) &&
           std::none_of(items_.begin(), items_.end(), [&](const ValidityItem& other) {
             return other.kind == ValidityKind::kAuthority && other.subject == authority.subject &&
                    other.not_after_unix_s > authority.not_after_unix_s &&
                    other.not_before_unix_s <= now_;
           });
  }

  void LookAtCertificate(const ValidityItem& item) {
    const bool is_node = item.kind == ValidityKind::kNode;
    const bool is_sotto_node = is_node && !item.is_outside;
    const bool is_needed = is_node || IsNeeded(item);
    const std::string who = is_node ? "the node's certificate"
                                    : absl::StrCat("the certificate of the CA ", item.subject);
    // One that another authority has issued is renewed there, and stays what it is.
    const bool is_root = !is_node && item.subject == item.issuer;
    const bool is_sotto_root = is_root && !item.is_outside;
    const std::string renew =
        is_sotto_node ? absl::StrCat("sotto certs issue ", std::string(node_), " --renew --dir ./")
        : is_sotto_root ? "sotto ca rotate"
        : is_root
            ? "add the CA's successor to sync.tls.ca on every node, then renew the certificates"
            : absl::StrCat("have it renewed by its issuer, ", item.issuer);
    const std::string then =
        is_sotto_node
            ? ". To renew it manually, run this in the CA directory, install both files and reload"
        : is_sotto_root
            ? ". Replace the CA manually (docs/certificates.md), or on a host that has the CA key"
            : "";
    const std::string rejoin =
        is_sotto_node ? absl::StrCat(". If the cluster has an issuer, run `sotto invite ",
                                     std::string(node_), "` there and `sotto join TOKEN` here")
                      : "";
    const int64_t left = item.not_after_unix_s - now_;
    const Expiry expiry = JudgeExpiry(item, now_);
    if (item.not_before_unix_s > now_) {
      Add(item, is_needed ? ValidityLevel::kWarning : ValidityLevel::kNote, codes::kCertNotYetValid,
          absl::StrCat(who, " is not valid before ", Day(item.not_before_unix_s),
                       ", and this host's clock says ", Day(now_),
                       ". If that date is correct, the certificate must be replaced. Otherwise set "
                       "the clock"),
          "timedatectl");
    } else if (expiry == Expiry::kExpired && is_needed && is_sotto_root) {
      Add(item, ValidityLevel::kBroken, codes::kCertExpired,
          absl::StrCat(who, " expired on ", Day(item.not_after_unix_s),
                       ", so the other members reject this node. Check this host's clock. If it is "
                       "right, replace the CA manually (docs/certificates.md), or run this on a "
                       "host that has the CA key and then rejoin each host"),
          "sotto ca rotate --compromised");
    } else if (expiry == Expiry::kExpired) {
      Add(item, is_needed ? ValidityLevel::kBroken : ValidityLevel::kNote, codes::kCertExpired,
          absl::StrCat(who, " expired on ", Day(item.not_after_unix_s),
                       is_needed ? ", so the other members reject this node"
                                 : ", but this node does not depend on it",
                       rejoin, is_needed ? then : ""),
          is_needed ? renew : "remove it from sync.tls.ca");
    } else if (is_needed && expiry == Expiry::kSoon) {
      Add(item, ValidityLevel::kWarning, codes::kCertExpiresSoon,
          absl::StrCat(who, " expires in ", Left(left), ", on ", Day(item.not_after_unix_s), then),
          renew);
    } else if (is_needed && is_sotto_root && left < std::min(kRootAlarmS, LifetimeOf(item) / 5)) {
      Add(item, ValidityLevel::kWarning, codes::kCaExpiresSoon,
          absl::StrCat("the CA ", item.subject, " expires in ", Left(left), ", on ",
                       Day(item.not_after_unix_s), ". Replace it on a host that has the CA key"),
          "sotto ca rotate");
    }
  }

  void LookAtList(const ValidityItem& item) {
    const std::string who = absl::StrCat("the revocation list of ", item.subject);
    if (!item.counts) return AddListOfUnknownCa(item, who);
    const std::string_view how = item.is_outside ? "" : ". Renew it in the CA directory";
    const std::string renew = item.is_outside
                                  ? "replace it in sync.tls.crl with that CA's current list"
                                  : "sotto certs revoke --dir ./";
    const int64_t left = item.not_after_unix_s - now_;
    const Expiry expiry = JudgeExpiry(item, now_);
    if (expiry == Expiry::kExpired) {
      Add(item, ValidityLevel::kWarning, codes::kCrlExpired,
          absl::StrCat(who, " expired on ", Day(item.not_after_unix_s),
                       ". It still revokes the certificates on it", std::string(how)),
          renew);
    } else if (expiry == Expiry::kSoon) {
      Add(item, ValidityLevel::kWarning, codes::kCrlExpiresSoon,
          absl::StrCat(who, " expires in ", Left(left), ", on ", Day(item.not_after_unix_s),
                       std::string(how)),
          renew);
    }
  }

  void AddListOfUnknownCa(const ValidityItem& item, const std::string& who) {
    // A CA of sotto cannot have intermediates. Any other CA may have one that signed the list.
    const bool may_apply = std::ranges::any_of(items_, [](const ValidityItem& other) {
      return other.kind == ValidityKind::kAuthority && other.is_outside;
    });
    if (may_apply) {
      return Add(item, ValidityLevel::kNote, codes::kCrlWithoutCa,
                 who +
                     " is not signed by a CA in this node's files. It applies to any member "
                     "that presents that CA as an intermediate",
                 "keep the list until the certificates on it have expired");
    }
    const bool is_alone = std::ranges::none_of(items_, [](const ValidityItem& other) {
      return other.kind == ValidityKind::kList && other.counts;
    });
    Add(item, is_alone ? ValidityLevel::kWarning : ValidityLevel::kNote, codes::kCrlWithoutCa,
        who + " is not signed by a CA in sync.tls.ca, so it has no effect",
        "replace it in sync.tls.crl with the list of a trusted CA");
  }

  const std::span<const ValidityItem> items_;
  const std::string_view node_;
  const int64_t now_;
  const std::string_view ca_guide_;
  std::set<std::string> above_;
  std::vector<ValidityFinding> findings_;
};

ValidityItem ItemOf(ValidityKind kind, const Certificate& certificate) {
  return {kind,
          certificate.SubjectText(),
          certificate.IssuerText(),
          certificate.not_before_unix_s(),
          certificate.not_after_unix_s(),
          true,
          IssuedAt(certificate),
          IsOutside(certificate)};
}

}  // namespace

Expiry JudgeExpiry(const ValidityItem& item, int64_t now_unix_s) {
  const bool is_list = item.kind == ValidityKind::kList;
  if (is_list && item.not_after_unix_s == 0) return Expiry::kOk;
  const int64_t left = item.not_after_unix_s - now_unix_s;
  if (left <= 0) return Expiry::kExpired;
  const int64_t share_s = LifetimeOf(item) / WarningDivisor(item);
  const int64_t warning_s = std::min(is_list ? kListAlarmS : kCertificateAlarmS, share_s);
  return left < warning_s ? Expiry::kSoon : Expiry::kOk;
}

std::string_view ToString(Expiry expiry) {
  if (expiry == Expiry::kOk) return "ok";
  return expiry == Expiry::kSoon ? "soon" : "expired";
}

bool IsOutside(const Certificate& certificate) {
  if (certificate.IsAuthority()) return !IsSottoAuthority(certificate);
  if (AdmittedMs(certificate) != 0) return false;
  // A replica's certificate has no admission time. The subject of sotto's CA is the cluster.
  const absl::StatusOr<CertificateIdentity> identity = certificate.Identity();
  return IsVouched(certificate) || !identity.ok() ||
         certificate.IssuerText() != "O=" + identity->cluster;
}

bool IsOutside(const RevocationListInfo& list, const TrustStore& trust) {
  return std::ranges::none_of(trust.authorities(), [&](const CertificateRef& ca) {
    return ca->SubjectText() == list.issuer && IsSottoAuthority(*ca);
  });
}

int64_t IssuedAt(const Certificate& certificate) {
  const int64_t start = certificate.not_before_unix_s();
  const int64_t end = certificate.not_after_unix_s();
  if (IsSottoAuthority(certificate)) return WithoutBackdating(start, end);
  const int64_t admitted = AdmittedMs(certificate) / 1'000;
  return start < admitted && admitted < end ? admitted : start;
}

int64_t IssuedAt(const RevocationListInfo& list, const TrustStore& trust) {
  return IsOutside(list, trust)
             ? list.this_update_unix_s
             : WithoutBackdating(list.this_update_unix_s, list.next_update_unix_s);
}

bool IsValidAt(const Certificate& certificate, int64_t now_unix_s) {
  return certificate.not_before_unix_s() <= now_unix_s &&
         now_unix_s < certificate.not_after_unix_s();
}

bool HaveSameSigner(const Certificate& one, const Certificate& other) {
  const internal::X509Ptr x509s[] = {internal::X509Of(one), internal::X509Of(other)};
  const ASN1_OCTET_STRING* first = X509_get0_authority_key_id(x509s[0].get());
  const ASN1_OCTET_STRING* second = X509_get0_authority_key_id(x509s[1].get());
  return first != nullptr && second != nullptr && ASN1_OCTET_STRING_cmp(first, second) == 0;
}

int64_t RenewalDueAt(const Certificate& certificate) {
  if (IsVouched(certificate)) return certificate.not_after_unix_s();
  const int64_t begin =
      std::max(certificate.not_before_unix_s(), certificate.not_after_unix_s() - kLifeMaxS);
  const int64_t life = certificate.not_after_unix_s() - begin;
  return begin + life / 3 + life / 12 * certificate.sha256().bytes[0] / 256;
}

std::vector<ValidityFinding> JudgeValidity(std::span<const ValidityItem> items,
                                           std::string_view node, int64_t now_unix_s,
                                           std::string_view ca_guide) {
  return ValidityChecker(items, node, now_unix_s, ca_guide).Run();
}

std::vector<ValidityItem> ValidityItemsOf(const Credentials& credentials, const TrustStore& trust) {
  std::vector<ValidityItem> items = {ItemOf(ValidityKind::kNode, *credentials.certificate())};
  for (const CertificateRef& one : credentials.chain()) {
    const bool is_twice = std::any_of(
        trust.authorities().begin(), trust.authorities().end(),
        [&](const CertificateRef& authority) { return authority->sha256() == one->sha256(); });
    if (!is_twice) items.push_back(ItemOf(ValidityKind::kAuthority, *one));
  }
  for (const CertificateRef& one : trust.authorities()) {
    items.push_back(ItemOf(ValidityKind::kAuthority, *one));
  }
  for (const RevocationListInfo& list : trust.RevocationLists()) {
    items.push_back({ValidityKind::kList, list.issuer, list.issuer, list.this_update_unix_s,
                     list.next_update_unix_s, list.counts, IssuedAt(list, trust),
                     IsOutside(list, trust)});
  }
  return items;
}

}  // namespace sotto
