#include <algorithm>
#include <array>
#include <ctime>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "crypto/pki/certificate_internal.h"
#include "crypto/pki/chain_rules_internal.h"

namespace sotto::internal {
namespace {

ChainVerdict LibraryVerdict(X509_STORE_CTX* context) {
  if (X509_verify_cert(context) == 1) return {};
  const int error = X509_STORE_CTX_get_error(context);
  return {error == X509_V_OK ? X509_V_ERR_UNSPECIFIED : error,
          X509_STORE_CTX_get_error_depth(context)};
}

X509StackView StackOf(const std::vector<X509*>& certificates) {
  X509StackView stack(sk_X509_new_null());
  for (X509* x509 : certificates) sk_X509_push(stack.get(), x509);
  return stack;
}

// Both libraries take the first issuer that fits. If two roots have signed each other, their cross
// certificates would lead in a circle.
std::vector<X509*> RootsFirst(std::span<const CertificateRef> anchors) {
  std::vector<X509*> ordered;
  for (const CertificateRef& anchor : anchors) ordered.push_back(anchor->native().x509.get());
  std::stable_partition(ordered.begin(), ordered.end(), [](X509* x509) {
    return (X509_get_extension_flags(x509) & EXFLAG_SS) != 0;
  });
  return ordered;
}

}  // namespace

#ifndef OPENSSL_IS_BORINGSSL

ChainVerdict VerifyByRules(X509_STORE_CTX* context, std::span<const CertificateRef> anchors,
                           int64_t) {
  const X509StackView trusted_stack = StackOf(RootsFirst(anchors));
  X509_STORE_CTX_set0_trusted_stack(context, trusted_stack.get());
  X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(context), kSecurityLevel);
  ChainVerdict verdict = LibraryVerdict(context);
  verdict.is_weak = verdict.error == X509_V_ERR_EE_KEY_TOO_SMALL ||
                    verdict.error == X509_V_ERR_CA_KEY_TOO_SMALL ||
                    verdict.error == X509_V_ERR_CA_MD_TOO_WEAK;
  return verdict;
}

bool IsReplacedRule(int) { return false; }
void AddChainRules(SSL_CTX*) {}
bool LacksSignatureAlgorithm() { return false; }

#else

namespace {

// Null if the extension is absent, repeated or malformed.
template <typename T>
bssl::UniquePtr<T> ExtensionOf(const X509* x509, int nid) {
  return bssl::UniquePtr<T>(static_cast<T*>(X509_get_ext_d2i(x509, nid, nullptr, nullptr)));
}

bool IsOneOf(int value, std::initializer_list<int> values) {
  return std::ranges::contains(values, value);
}

// ---- name constraints ---------------------------------------------------------------------------
// BoringSSL has no IP constraints, ignores the common name, and refuses a URI whose host is not a
// DNS name. A cluster's name can be such a host, for example "edge_prod".

// Empty if the URI has no host, or if versions of OpenSSL disagree about it.
absl::string_view HostOfUri(absl::string_view uri) {
  const size_t colon = uri.find(':');
  if (colon == uri.npos || uri.substr(colon, 3) != "://") return {};
  uri.remove_prefix(colon + 3);
  if (uri.substr(0, uri.find('/')).find_first_of("@[?#") != uri.npos) return {};
  const absl::string_view host = uri.substr(0, uri.find(absl::StrContains(uri, ':') ? ':' : '/'));
  return absl::StrContains(host, '/') ? "" : host;
}

// An IP constraint is an address and its mask.
bool IsInSubtree(int type, absl::string_view name, absl::string_view base) {
  if (type == GEN_IPADD) {
    if (base.size() != 2 * name.size()) return false;
    for (size_t i = 0; i < name.size(); ++i) {
      if (((name[i] ^ base[i]) & base[name.size() + i]) != 0) return false;
    }
    return true;
  }
  if (!absl::EndsWithIgnoreCase(name, base)) return false;
  const size_t before = name.size() - base.size();
  if (absl::StartsWith(base, ".")) return type == GEN_DNS || before > 0;
  return before == 0 || (type == GEN_DNS && (base.empty() || name[before - 1] == '.'));
}

struct TypedName {
  int type;           // GEN_OTHERNAME for a malformed common name, which any constraint refuses
  std::string value;  // only the host of a URI; empty if the name cannot be compared
};

std::vector<TypedName> ConstrainedNamesOf(const X509* x509, bool is_leaf) {
  std::vector<TypedName> names;
  const auto alternatives = ExtensionOf<GENERAL_NAMES>(x509, NID_subject_alt_name);
  for (const GENERAL_NAME* name : alternatives.get()) {
    // Email constraints also cover an SmtpUTF8Mailbox, which BoringSSL does not know.
    constexpr std::array<uint8_t, 8> kMailboxOid = {0x2b, 6, 1, 5, 5, 7, 8, 9};
    const ASN1_OBJECT* oid = name->type == GEN_OTHERNAME ? name->d.otherName->type_id : nullptr;
    if (std::ranges::equal(std::span(OBJ_get0_data(oid), OBJ_length(oid)), kMailboxOid)) {
      names.push_back({GEN_EMAIL, ""});
    }
    if (!IsOneOf(name->type, {GEN_DNS, GEN_URI, GEN_IPADD})) continue;
    std::string value(ViewOf(name->d.ia5));
    if (name->type == GEN_URI) value = std::string(HostOfUri(value));
    if (name->type == GEN_IPADD && value.size() != 4 && value.size() != 16) value.clear();
    names.push_back({name->type, value});
  }
  if (!is_leaf || std::ranges::count(names, GEN_DNS, &TypedName::type) > 0) return names;
  const X509_NAME* subject = X509_get_subject_name(x509);
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
    uint8_t* bytes = nullptr;
    const int size =
        ASN1_STRING_to_UTF8(&bytes, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    const std::string name(bytes, bytes + std::max(size, 0));
    OPENSSL_free(bytes);
    if (size < 0 || absl::StrContains(name, '\0')) return {{GEN_OTHERNAME, ""}};
    const bool is_host = absl::StrContains(name, '.') && !absl::StrContains(name, ' ');
    if (is_host) names.push_back({GEN_DNS, name});
  }
  return names;
}

int CheckName(const TypedName& name, const NAME_CONSTRAINTS& constraints) {
  if (name.type == GEN_OTHERNAME) return X509_V_ERR_UNSUPPORTED_NAME_SYNTAX;
  for (const bool is_excluded : {false, true}) {
    bool has_type = false;
    bool matches = false;
    for (const GENERAL_SUBTREE* subtree :
         is_excluded ? constraints.excludedSubtrees : constraints.permittedSubtrees) {
      if (subtree->base->type != name.type) continue;
      if (subtree->minimum || subtree->maximum) return X509_V_ERR_SUBTREE_MINMAX;
      const std::string base(ViewOf(subtree->base->d.ia5));
      const bool is_bad_range = name.type == GEN_IPADD && base.size() != 8 && base.size() != 32;
      if (name.value.empty() || is_bad_range) return X509_V_ERR_UNSUPPORTED_NAME_SYNTAX;
      has_type = true;
      matches |= IsInSubtree(name.type, name.value, base);
    }
    if (is_excluded && matches) return X509_V_ERR_EXCLUDED_VIOLATION;
    if (!is_excluded && has_type && !matches) return X509_V_ERR_PERMITTED_VIOLATION;
  }
  return X509_V_OK;
}

// OpenSSL's limit on the work for one certificate and one CA.
bool HasTooManyNames(const X509* x509, const NAME_CONSTRAINTS& constraints) {
  constexpr uint64_t kComparisonsMax = 1 << 20;
  const auto alternatives = ExtensionOf<GENERAL_NAMES>(x509, NID_subject_alt_name);
  const uint64_t names = sk_GENERAL_NAME_num(alternatives.get()) +
                         static_cast<uint64_t>(X509_NAME_entry_count(X509_get_subject_name(x509)));
  const uint64_t subtrees = sk_GENERAL_SUBTREE_num(constraints.permittedSubtrees) +
                            sk_GENERAL_SUBTREE_num(constraints.excludedSubtrees);
  return names * subtrees > kComparisonsMax;
}

int CheckNames(X509* x509, bool is_leaf, const X509* authority) {
  const auto constraints = ExtensionOf<NAME_CONSTRAINTS>(authority, NID_name_constraints);
  if (!constraints) {
    const bool is_absent = X509_get_ext_by_NID(authority, NID_name_constraints, -1) < 0;
    return is_absent ? X509_V_OK : X509_V_ERR_INVALID_EXTENSION;
  }
  if (HasTooManyNames(x509, *constraints)) return X509_V_ERR_UNSPECIFIED;
  for (const TypedName& name : ConstrainedNamesOf(x509, is_leaf)) {
    if (const int error = CheckName(name, *constraints); error != X509_V_OK) return error;
  }
  // The library checks the other types, such as subjects and email addresses.
  for (auto* subtrees : {constraints->permittedSubtrees, constraints->excludedSubtrees}) {
    for (size_t i = sk_GENERAL_SUBTREE_num(subtrees); i-- > 0;) {
      const int type = sk_GENERAL_SUBTREE_value(subtrees, i)->base->type;
      if (!IsOneOf(type, {GEN_DNS, GEN_URI, GEN_IPADD})) continue;
      GENERAL_SUBTREE_free(sk_GENERAL_SUBTREE_delete(subtrees, i));
    }
  }
  return NAME_CONSTRAINTS_check(x509, constraints.get());
}

// ---- one certificate ----------------------------------------------------------------------------

// BoringSSL has no security levels. An anchor is trusted whatever its signature is.
bool IsStrong(const X509* x509, bool is_anchor) {
  const EVP_PKEY* key = X509_get0_pubkey(x509);
  const int type = key != nullptr ? EVP_PKEY_id(key) : EVP_PKEY_NONE;
  if (!IsOneOf(type, {EVP_PKEY_RSA, EVP_PKEY_EC, EVP_PKEY_ED25519})) return false;
  if (EVP_PKEY_bits(key) < (type == EVP_PKEY_RSA ? 2048 : 224)) return false;
  int digest = NID_undef;
  OBJ_find_sigid_algs(X509_get_signature_nid(x509), &digest, nullptr);
  return is_anchor || !IsOneOf(digest, {NID_md4, NID_md5, NID_sha1});
}

// BoringSSL ignores some extensions that OpenSSL enforces or parses. Version 0.20260813.0 skips
// those of an anchor. Only BoringSSL accepts the critical extension of a Merkle tree CA.
int CheckExtensions(const X509* x509) {
  for (int i = 0; i < X509_get_ext_count(x509); ++i) {
    const X509_EXTENSION* extension = X509_get_ext(x509, i);
    const int nid = OBJ_obj2nid(X509_EXTENSION_get_object(extension));
    if (X509_EXTENSION_get_critical(extension) &&
        !IsOneOf(nid, {NID_key_usage, NID_ext_key_usage, NID_subject_alt_name,
                       NID_basic_constraints, NID_name_constraints, NID_certificate_policies,
                       NID_policy_constraints, NID_policy_mappings, NID_inhibit_any_policy})) {
      return X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION;
    }
    if (IsOneOf(nid, {NID_proxyCertInfo, NID_sbgp_ipAddrBlock, NID_sbgp_autonomousSysNum}) ||
        (nid == NID_netscape_cert_type && !ExtensionOf<ASN1_BIT_STRING>(x509, nid))) {
      return X509_V_ERR_INVALID_EXTENSION;
    }
  }
  const auto points = ExtensionOf<CRL_DIST_POINTS>(x509, NID_crl_distribution_points);
  for (const DIST_POINT* point : points.get()) {
    if (!point->distpoint && sk_GENERAL_NAME_num(point->CRLissuer) == 0) {
      return X509_V_ERR_INVALID_EXTENSION;
    }
  }
  return X509_V_OK;
}

// The bits of the Netscape certificate type, or `if_absent`.
int NetscapeTypeOf(const X509* x509, int if_absent) {
  const auto type = ExtensionOf<ASN1_BIT_STRING>(x509, NID_netscape_cert_type);
  if (!type) return if_absent;
  return ViewOf(type.get()).empty() ? 0 : static_cast<uint8_t>(ViewOf(type.get())[0]);
}

// Without basic constraints, OpenSSL takes these marks for a CA, and so refuses such a leaf.
bool HasOldCaMark(X509* x509) {
  const uint32_t flags = X509_get_extension_flags(x509);
  if ((flags & EXFLAG_BCONS) != 0) return false;
  if ((flags & EXFLAG_KUSAGE) != 0) return (X509_get_key_usage(x509) & KU_KEY_CERT_SIGN) != 0;
  constexpr int kNetscapeCaBits = 0x07;
  return (NetscapeTypeOf(x509, 0) & kNetscapeCaBits) != 0;
}

// The libraries guess differently whether a certificate is self-signed, which ends a chain.
bool IsSelfSignedUnclear(X509* x509, bool is_anchor) {
  const uint32_t flags = X509_get_extension_flags(x509);
  if (is_anchor) {
    int signer_type = NID_undef;
    OBJ_find_sigid_algs(X509_get_signature_nid(x509), nullptr, &signer_type);
    return (flags & EXFLAG_SS) != 0 && signer_type != EVP_PKEY_id(X509_get0_pubkey(x509));
  }
  const ASN1_OCTET_STRING* own = X509_get0_subject_key_id(x509);
  const ASN1_OCTET_STRING* signer = X509_get0_authority_key_id(x509);
  return (flags & EXFLAG_SI) != 0 && (!own || !signer || ViewOf(own) == ViewOf(signer));
}

// ---- the chain ----------------------------------------------------------------------------------

ChainVerdict CheckStrength(STACK_OF(X509) * chain) {
  for (int i = 0; i < CountOf(chain); ++i) {
    if (IsStrong(sk_X509_value(chain, i), /*is_anchor=*/i + 1 == CountOf(chain))) continue;
    return {X509_V_ERR_CERT_REJECTED, i, /*is_weak=*/true};
  }
  return {};
}

// BoringSSL skips a copy of an intermediate that may not sign certificates, and takes a later one.
// OpenSSL takes the first copy, and refuses the chain.
bool SkippedIssuer(X509* x509, const X509* issuer, STACK_OF(X509) * trusted,
                   STACK_OF(X509) * shown) {
  // Both libraries prefer an anchor. The same object can also be in `shown`.
  for (const X509* anchor : trusted) {
    if (anchor == issuer) return false;
  }
  for (X509* candidate : shown) {
    if (candidate == issuer) break;
    if (X509_check_issued(candidate, x509) == X509_V_ERR_KEYUSAGE_NO_CERTSIGN) return true;
  }
  return false;
}

// Only for a chain that the library has accepted. Anyone can forge names that are slow to check.
// `shown` has the peer's certificates, the valid ones first.
ChainVerdict CheckMissingRules(STACK_OF(X509) * chain, STACK_OF(X509) * trusted,
                               STACK_OF(X509) * shown) {
  const int count = CountOf(chain);
  int cas_below = 0;
  for (int i = 0; i < count; ++i) {
    X509* x509 = sk_X509_value(chain, i);
    const bool is_anchor = i + 1 == count;
    const uint32_t flags = X509_get_extension_flags(x509);
    if (const int error = CheckExtensions(x509); error != X509_V_OK) return {error, i};
    if (i == 0 && HasOldCaMark(x509)) return {X509_V_ERR_INVALID_PURPOSE, i};
    if (i > 0 && X509_check_ca(x509) == 0) return {X509_V_ERR_INVALID_CA, i};
    if (i > 0 && SkippedIssuer(sk_X509_value(chain, i - 1), x509, trusted, shown)) {
      return {X509_V_ERR_INVALID_CA, i};
    }
    if (IsSelfSignedUnclear(x509, is_anchor)) return {X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, i};
    // BoringSSL 0.20260813.0 ignores the path length of an anchor.
    if (const auto limit = X509_get_pathlen(x509); limit >= 0 && cas_below > limit) {
      return {X509_V_ERR_PATH_LENGTH_EXCEEDED, i};
    }
    if (i > 0 && (flags & EXFLAG_SI) != 0) continue;  // RFC 5280 exempts it from the next two rules
    if (i > 0) ++cas_below;
    for (int above = i + 1; above < count; ++above) {
      const int error = CheckNames(x509, i == 0, sk_X509_value(chain, above));
      if (error != X509_V_OK) return {error, i};
    }
  }
  return {};
}

bool IsValidAt(const X509* x509, int64_t now_unix_s) {
  return UnixTime(X509_get0_notBefore(x509)).value_or(0) <= now_unix_s &&
         UnixTime(X509_get0_notAfter(x509)).value_or(0) > now_unix_s;
}

// Of several certificates for one CA, BoringSSL takes the first. OpenSSL prefers a valid one.
X509StackView ValidFirst(std::vector<X509*> certificates, int64_t now_unix_s) {
  std::ranges::stable_partition(
      certificates, [now_unix_s](const X509* x509) { return IsValidAt(x509, now_unix_s); });
  return StackOf(certificates);
}

X509StackView ShownIn(X509_STORE_CTX* context, int64_t now_unix_s) {
  std::vector<X509*> shown;
  for (X509* x509 : X509_STORE_CTX_get0_untrusted(context)) shown.push_back(x509);
  return ValidFirst(shown, now_unix_s);
}

// BoringSSL ignores the Netscape type. Version 0.20260813.0 also ignores the usages of an anchor or
// of a pinned leaf's chain.
bool IsForServers(STACK_OF(X509) * chain) {
  for (int i = 0; i < CountOf(chain); ++i) {
    if (X509_check_purpose(sk_X509_value(chain, i), X509_PURPOSE_SSL_SERVER, i > 0) != 1) {
      return false;
    }
  }
  constexpr int kNetscapeServer = 0x40;
  return (NetscapeTypeOf(sk_X509_value(chain, 0), kNetscapeServer) & kNetscapeServer) != 0;
}

// The store keeps the certificates alive.
std::vector<X509*> AnchorsIn(X509_STORE_CTX* context) {
  STACK_OF(X509_OBJECT)* objects = X509_STORE_get1_objects(X509_STORE_CTX_get0_store(context));
  std::vector<X509*> anchors;
  for (size_t i = 0; i < sk_X509_OBJECT_num(objects); ++i) {
    X509* x509 = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));
    if (x509 != nullptr) anchors.push_back(x509);
  }
  sk_X509_OBJECT_pop_free(objects, X509_OBJECT_free);
  return anchors;
}

bool LacksAnchor(int error) {
  return IsOneOf(error, {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
                         X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
                         X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT});
}

// If the chain lacks an anchor because that is one of `invalid`, its date is the real error.
int ExplainByDates(int error, STACK_OF(X509) * chain, const std::vector<X509*>& invalid,
                   int64_t now_unix_s) {
  if (!LacksAnchor(error)) return error;
  for (X509* anchor : invalid) {
    for (X509* x509 : chain) {
      if (X509_cmp(anchor, x509) != 0 && X509_check_issued(anchor, x509) != X509_V_OK) continue;
      const bool is_early = UnixTime(X509_get0_notBefore(anchor)).value_or(0) > now_unix_s;
      return is_early ? X509_V_ERR_CERT_NOT_YET_VALID : X509_V_ERR_CERT_HAS_EXPIRED;
    }
  }
  return error;
}

int CheckServerRules(STACK_OF(X509) * chain, STACK_OF(X509) * trusted, STACK_OF(X509) * shown) {
  if (!IsForServers(chain)) return X509_V_ERR_INVALID_PURPOSE;
  if (const ChainVerdict strength = CheckStrength(chain); strength.is_weak) return strength.error;
  return CheckMissingRules(chain, trusted, shown).error;
}

// BoringSSL can end a chain at a pinned leaf. OpenSSL also checks the CAs that it finds above it.
// The leaf of `accepted` is already trusted, so this chain needs no anchor.
int VerifyAbovePinnedLeaf(X509_STORE_CTX* accepted, std::vector<X509*> anchors,
                          STACK_OF(X509) * shown) {
  X509* leaf = X509_STORE_CTX_get0_cert(accepted);
  std::erase_if(anchors, [leaf](const X509* anchor) { return X509_cmp(anchor, leaf) == 0; });
  const X509StackView trusted_stack = StackOf(anchors);
  const X509StoreCtxPtr context(X509_STORE_CTX_new());
  if (!context ||
      X509_STORE_CTX_init(context.get(), X509_STORE_CTX_get0_store(accepted), leaf, shown) != 1 ||
      X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(context.get()),
                             X509_STORE_CTX_get0_param(accepted)) != 1) {
    return X509_V_ERR_OUT_OF_MEM;
  }
  X509_STORE_CTX_set0_trusted_stack(context.get(), trusted_stack.get());
  X509_STORE_CTX_set_verify_cb(context.get(), [](int preverified, X509_STORE_CTX* failed) {
    return preverified == 1 || LacksAnchor(X509_STORE_CTX_get_error(failed)) ? 1 : 0;
  });
  if (const int error = LibraryVerdict(context.get()).error; error != X509_V_OK) return error;
  return CheckServerRules(X509_STORE_CTX_get0_chain(context.get()), trusted_stack.get(), shown);
}

// BoringSSL takes the first trusted certificate that fits, even an expired one. So it gets only the
// valid ones. Version 0.20260813.0 would also extend a chain through an expired one.
int VerifyServerChain(X509_STORE_CTX* context, int64_t now_unix_s) {
  std::vector<X509*> valid, invalid;
  for (X509* x509 : AnchorsIn(context)) {
    (IsValidAt(x509, now_unix_s) ? valid : invalid).push_back(x509);
  }
  const X509StackView trusted_stack = StackOf(valid);
  const X509StackView shown_stack = ShownIn(context, now_unix_s);
  X509_STORE_CTX_set0_trusted_stack(context, trusted_stack.get());
  X509_STORE_CTX_set_chain(context, shown_stack.get());
  const int error = LibraryVerdict(context).error;
  STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(context);
  if (error != X509_V_OK) return ExplainByDates(error, chain, invalid, now_unix_s);
  const int broken_rule = CheckServerRules(chain, trusted_stack.get(), shown_stack.get());
  if (broken_rule != X509_V_OK || CountOf(chain) > 1) return broken_rule;
  return VerifyAbovePinnedLeaf(context, valid, shown_stack.get());
}

}  // namespace

ChainVerdict VerifyByRules(X509_STORE_CTX* context, std::span<const CertificateRef> anchors,
                           int64_t now_unix_s) {
  const X509StackView trusted_stack = ValidFirst(RootsFirst(anchors), now_unix_s);
  const X509StackView shown_stack = ShownIn(context, now_unix_s);
  X509_STORE_CTX_set0_trusted_stack(context, trusted_stack.get());
  X509_STORE_CTX_set_chain(context, shown_stack.get());
  const ChainVerdict library = LibraryVerdict(context);
  STACK_OF(X509)* chain = X509_STORE_CTX_get0_chain(context);
  // As with OpenSSL, weakness is reported before a bad signature or date.
  if (const ChainVerdict strength = CheckStrength(chain); strength.is_weak) return strength;
  if (library.error != X509_V_OK) return library;
  return CheckMissingRules(chain, trusted_stack.get(), shown_stack.get());
}

bool IsReplacedRule(int error) {
  return IsOneOf(error,
                 {X509_V_ERR_PERMITTED_VIOLATION, X509_V_ERR_EXCLUDED_VIOLATION,
                  X509_V_ERR_UNSUPPORTED_CONSTRAINT_TYPE, X509_V_ERR_UNSUPPORTED_CONSTRAINT_SYNTAX,
                  X509_V_ERR_UNSUPPORTED_NAME_SYNTAX, X509_V_ERR_NAME_CONSTRAINTS_WITHOUT_SANS});
}

void AddChainRules(SSL_CTX* context) {
  const auto verify = [](X509_STORE_CTX* store, void*) {
    const int error = VerifyServerChain(store, std::time(nullptr));
    X509_STORE_CTX_set_error(store, error);
    return error == X509_V_OK ? 1 : 0;
  };
  SSL_CTX_set_cert_verify_callback(context, verify, nullptr);
}

// Only these two reasons prove that a signature is wrong.
bool LacksSignatureAlgorithm() {
  const uint32_t error = ERR_peek_last_error();
  return error != ERR_PACK(ERR_LIB_X509, ERR_R_EVP_LIB) &&
         error != ERR_PACK(ERR_LIB_ASN1, ASN1_R_WRONG_PUBLIC_KEY_TYPE);
}

#endif

}  // namespace sotto::internal
