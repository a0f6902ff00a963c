// Which of a node's certificates and revocation lists end soon, have ended, or have no effect: one
// judgment for `sotto config check`, `sotto status` and the daemon's health. Threads: as plain
// functions.
#ifndef SOTTO_CRYPTO_PKI_VALIDITY_H_
#define SOTTO_CRYPTO_PKI_VALIDITY_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sotto/certificate.h"

namespace sotto {

enum class ValidityKind : uint8_t { kNode, kAuthority, kList };

struct ValidityItem {
  ValidityKind kind = ValidityKind::kNode;
  std::string subject;  // of a list: whose it is
  std::string issuer;
  int64_t not_before_unix_s = 0;
  int64_t not_after_unix_s = 0;  // 0: it names no end
  bool counts = true;            // RevocationListInfo
  int64_t issued_unix_s = 0;     // see IssuedAt; 0: the start date
  bool is_outside = false;       // see IsOutside
};

enum class ValidityLevel : uint8_t {
  kNote,
  kWarning,
  kBroken,  // others refuse this node for it
};

struct ValidityFinding {
  ValidityLevel level = ValidityLevel::kNote;
  ValidityKind kind = ValidityKind::kNode;
  std::string code;
  std::string text;
  std::string fix;          // a line to paste
  bool is_outside = false;  // of the item
};

enum class Expiry : uint8_t { kOk, kSoon, kExpired };

// The one expiry rule. A certificate expires soon in the last third of its lifetime, but at most 60
// days ahead. For a revocation list, it is the last half and 14 days. The lifetime starts at issue.
// Tools renew a short outside certificate late, so that expires soon only in its last 5 %.
// The same share applies to an outside revocation list.
Expiry JudgeExpiry(const ValidityItem& item, int64_t now_unix_s);
// "ok", "soon" or "expired".
std::string_view ToString(Expiry expiry);

// Whether the certificate comes from a CA that sotto did not create.
bool IsOutside(const Certificate& certificate);
bool IsOutside(const RevocationListInfo& list, const TrustStore& trust);

// The start date without sotto's backdating. The start date from any other tool is taken as it is.
// For an automatically renewed certificate, the result can be as early as the host's admission.
int64_t IssuedAt(const Certificate& certificate);
int64_t IssuedAt(const RevocationListInfo& list, const TrustStore& trust);

// The time from the issue of a node's certificate to its expiry.
inline constexpr int64_t kMemberValidS = 800 * 86'400LL;

bool IsValidAt(const Certificate& certificate, int64_t now_unix_s);

// Whether both name the same CA key as their signer. No signature is checked.
bool HaveSameSigner(const Certificate& one, const Certificate& other);

// When a certificate's renewal is due: after a third of its life, later by up to a twelfth, which
// its fingerprint decides, so that nodes made in one hour do not all ask in one hour. Only the last
// 830 days count as its life, because an issuer sets the start date to that of the CA.
// No issuer renews a vouched certificate, so the result is then its expiry.
int64_t RenewalDueAt(const Certificate& certificate);

// What a node called `node` uses: its certificate, the authorities above it and those of its
// bundle, its lists. A `ca_guide` names the page to follow where no command can renew them.
std::vector<ValidityFinding> JudgeValidity(std::span<const ValidityItem> items,
                                           std::string_view node, int64_t now_unix_s,
                                           std::string_view ca_guide = {});

// The items of a pair and a bundle.
std::vector<ValidityItem> ValidityItemsOf(const Credentials& credentials, const TrustStore& trust);

}  // namespace sotto

#endif  // SOTTO_CRYPTO_PKI_VALIDITY_H_
