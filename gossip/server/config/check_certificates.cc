#include "gossip/server/config/check_certificates.h"

#include <sys/stat.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "crypto/pki/member_pattern.h"
#include "crypto/pki/validity.h"
#include "crypto/pki/vouching.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/keys/database/cluster_identity.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/escape.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/secret_source.h"

namespace sotto {
namespace {

constexpr std::string_view kCa = "sync.tls.ca";
constexpr std::string_view kCert = "sync.tls.cert";
constexpr std::string_view kKey = "sync.tls.key";
constexpr std::string_view kCrl = "sync.tls.crl";

bool IsReadableByOthers(const std::string& path) {
  struct stat info{};
  return !IsVariableSource(path) && stat(path.c_str(), &info) == 0 && (info.st_mode & 077) != 0;
}

// Why "{name}" does not fit the DNS name `own`, whose first label is `label`, ignoring case.
std::string OwnNameFix(const Config& config, const std::vector<std::string>& names,
                       const std::string& own, const std::string& label) {
  const std::string wanted = absl::AsciiStrToLower(own.substr(4));
  const std::string text = "dns:{name}" + wanted.substr(label.size());
  if (wanted == label) {
    return "{name} needs a domain after it, because any team can get a certificate for a bare "
           "name. Get a certificate with this node's name in a domain of this cluster.";
  }
  std::string fix;
  if (config.node.name != label) {
    fix = absl::StrCat("{name} matches only lower-case names without a dot. Set node.name = \"",
                       label, "\". ");
  }
  if (own.substr(4) != wanted) {
    absl::StrAppend(&fix, own.substr(4), " has capitals, so get a certificate for ", wanted, ". ");
  }
  const MemberPattern pattern = MemberPattern::Parse(text).value_or(MemberPattern());
  for (const std::string& name : names) {
    if (pattern.NodeNameOf({&name, 1}, "").value_or(label) == label) continue;
    absl::StrAppend(&fix, "{name} also matches ", name.substr(4),
                    ", so get a certificate without that name. ");
  }
  return absl::StrCat(fix, "Every node needs sync.tls.members = \"", text, "\"");
}

class CertificateChecker {
 public:
  CertificateChecker(const Config& config, const TlsTexts& texts, int64_t now)
      : config_(config), texts_(texts), now_(now) {}

  std::vector<ConfigFinding> Run() {
    CheckTrust();
    CheckPair();
    CheckKeysElsewhere();
    return std::move(findings_);
  }

 private:
  void Add(FindingLevel level, std::string_view key, std::string_view code,
           std::string_view message, std::string fix) {
    findings_.push_back(
        {level, std::string(code), std::string(key), ReadableName(message), std::move(fix)});
  }
  void AddStatus(std::string_view key, const absl::Status& status, std::string fix) {
    Add(FindingLevel::kError, key, ErrorCode(status), std::string(status.message()),
        HasOwnAdvice(status) ? "" : std::move(fix));
  }
  std::string Reissue() const {
    if (PolicyOf(config_).signs_own_certificate)
      return "Check that " + config_.tls.ca + " was created for the cluster " +
             config_.node.cluster + " (node.cluster).";
    if (HasOutsideCa()) return "Get a certificate as docs/company-certificates.md describes.";
    return absl::StrCat("sotto certs issue ", config_.node.name, " --renew --dir DIR");
  }
  bool HasOutsideCa() const {
    const auto is_outside = [](const CertificateRef& ca) { return IsOutside(*ca); };
    return !config_.tls.members.empty() ||
           (trust_ && std::ranges::all_of(trust_->authorities(), is_outside));
  }
  std::string IdentityFix(const Certificate& certificate) const {
    // A sotto URI would override the pattern.
    if (HasSottoUri(certificate)) return Reissue();
    const std::vector<std::string> names = AlternativeNamesOf(certificate);
    const std::string& node = config_.node.name;
    const MemberPattern pattern = SuggestPattern(names, node);
    const std::string label = absl::AsciiStrToLower(node.substr(0, node.find('.')));
    const std::string expected = absl::StrReplaceAll(config_.tls.members, {{"{name}", label}});
    std::string own;
    for (const std::string& name : names) {
      const std::string lower = absl::AsciiStrToLower(name);
      if (label == "localhost" || !(lower + ".").starts_with("dns:" + label + ".")) continue;
      // The other nodes may already use the configured pattern, so it should stay.
      if (lower == expected) return OwnNameFix(config_, names, name, label);
      if (name.size() > own.size()) own = name;
    }
    if (!own.empty() && (pattern.empty() || pattern.is_shared()))
      return OwnNameFix(config_, names, own, label);
    if (pattern.empty()) return Reissue();
    return absl::StrCat("On every node, set sync.tls.members = \"", pattern.Text(), "\"",
                        pattern.is_shared()
                            ? " and node.replica = true. For a certificate of this node alone, "
                              "make node.name a part of its name instead."
                            : "");
  }

  void CheckTrust() {
    // The loader has reported an invalid pattern.
    if (!texts_.ca || !MemberPattern::Parse(config_.tls.members).ok()) return;
    absl::StatusOr<TrustStoreRef> made = TrustStore::Create(
        *texts_.ca, texts_.crl ? RevocationText(*texts_.crl) : "", config_.node.cluster,
        /*generation=*/1, nullptr, "", config_.tls.members);
    if (made.ok()) {
      trust_ = *std::move(made);
      // A system's bundle has more than 100 roots, and a company has a few.
      if (trust_->authorities().size() <= IdentityEvidence::kCasMax) return;
      return Add(FindingLevel::kWarning, kCa, codes::kConfigOutOfRange,
                 absl::StrCat(config_.tls.ca, " has ", trust_->authorities().size(),
                              " CAs, like a bundle of public roots. Each of these CAs can issue "
                              "certificates for members"),
                 "Set sync.tls.ca to a file with only the CAs that sign this cluster's nodes.");
    }
    const std::string code = ErrorCode(made.status());
    AddStatus(code.starts_with("CRL_") ? kCrl : kCa, made.status(),
              absl::StrCat("sotto explain ", code));
  }

  void CheckPair() {
    if (!texts_.cert || !texts_.key) return;
    const absl::StatusOr<CredentialsRef> pair = Credentials::FromPem(*texts_.cert, *texts_.key);
    if (!pair.ok()) {
      const bool is_key = ErrorCode(pair.status()).starts_with("KEY_");
      return AddStatus(is_key ? kKey : kCert, pair.status(), Reissue());
    }
    if (trust_ == nullptr) return;
    if (!CheckCertificate(*pair)) return;
    for (const ValidityFinding& found :
         JudgeValidity(ValidityItemsOf(**pair, *trust_), config_.node.name, now_,
                       PolicyOf(config_).ca_guide)) {
      const std::string_view key = found.kind == ValidityKind::kNode        ? kCert
                                   : found.kind == ValidityKind::kAuthority ? kCa
                                                                            : kCrl;
      Add(found.level == ValidityLevel::kNote ? FindingLevel::kNote : FindingLevel::kWarning, key,
          found.code, found.text, found.fix);
    }
  }

  // Reports all defects except the dates. Returns whether members would accept the certificate.
  bool CheckCertificate(const CredentialsRef& pair) {
    const Certificate& certificate = *pair->certificate();
    std::vector<absl::Status> defects = FindDefects(*pair, *trust_);
    if (defects.empty()) {
      const absl::Status made = NodeCredentials(pair, *trust_, config_.node.name).status();
      if (!made.ok()) defects.push_back(made);
    }
    for (const absl::Status& defect : defects) {
      const std::string code = ErrorCode(defect);
      if (code == codes::kCertUntrusted) {
        AddUntrusted(defect, *pair);
        continue;
      }
      Add(FindingLevel::kError, kCert, code, std::string(defect.message()),
          code == codes::kCertNoIdentity ? IdentityFix(certificate) : Reissue());
    }
    const auto identity = MemberIdentityOf(certificate, *trust_, config_.node.name);
    if (identity.ok() && identity->name != config_.node.name) {
      Add(FindingLevel::kError, kCert, codes::kCertWrongName,
          absl::StrCat(config_.tls.cert, " was issued for node \"", identity->name,
                       "\", but node.name is \"", config_.node.name, "\""),
          HasOutsideCa() ? absl::StrCat("Set node.name = \"", identity->name,
                                        "\", or get a certificate for this node.")
                         : Reissue());
    }
    return defects.empty();
  }

  // The fix never adds a CA to sync.tls.ca, because that CA could then certify members.
  void AddUntrusted(const absl::Status& defect, const Credentials& pair) {
    const Certificate* top = pair.certificate().get();
    for (const CertificateRef& above : pair.chain()) {
      if (above->SubjectText() == top->IssuerText()) top = above.get();
    }
    const std::string issuer = top->IssuerText();
    std::vector<std::string> held;
    for (const CertificateRef& authority : trust_->authorities()) {
      held.push_back(authority->SubjectText());
    }
    const bool has_name = std::find(held.begin(), held.end(), issuer) != held.end();
    std::string fix = Reissue();
    if (!has_name && !top->IsSelfIssued() && HasOutsideCa() && IsOutside(*pair.certificate())) {
      fix = absl::StrCat("If ", ReadableName(issuer),
                         " is an intermediate of this cluster's CA, sync.tls.cert must have it "
                         "after the node's certificate, both as PEM. Otherwise, get a certificate "
                         "from this cluster's CA.");
    }
    Add(FindingLevel::kError, kCert, codes::kCertUntrusted,
        absl::StrCat(defect.message(), "; ", config_.tls.ca, " contains ",
                     has_name ? issuer + ", but its key did not sign this certificate"
                              : absl::StrJoin(held, " and ")),
        std::move(fix));
  }

  // Certificates are for everybody to read, and their files are copied about.
  void CheckKeysElsewhere() {
    if (texts_.ca && HoldsPrivateKey(*texts_.ca)) {
      Add(FindingLevel::kWarning, kCa, codes::kCertHoldsKey,
          absl::StrCat(config_.tls.ca,
                       " contains a private key; anyone who has the CA private key can issue node "
                       "certificates"),
          "remove the private key from the file and move it to safe storage");
    }
    if (texts_.cert && HoldsPrivateKey(*texts_.cert) && IsReadableByOthers(config_.tls.cert)) {
      Add(FindingLevel::kWarning, kCert, codes::kCertHoldsKey,
          absl::StrCat(config_.tls.cert, " contains a private key and is readable by other users"),
          absl::StrCat("chmod 0600 ", config_.tls.cert));
    }
  }

  const Config& config_;
  const TlsTexts& texts_;
  const int64_t now_;
  TrustStoreRef trust_;
  std::vector<ConfigFinding> findings_;
};

}  // namespace

std::vector<ConfigFinding> CheckCertificates(const Config& config, const TlsTexts& texts,
                                             int64_t now_unix_s) {
  return CertificateChecker(config, texts, now_unix_s).Run();
}

}  // namespace sotto
