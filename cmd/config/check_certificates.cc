#include "cmd/config/check_certificates.h"

#include <sys/stat.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/agent/certs/tls_files.h"
#include "cmd/agent/settings.h"
#include "crypto/pki/certificate.h"
#include "crypto/pki/validity.h"
#include "gossip/base/coded_error.h"
#include "store/files/secret_source.h"

namespace sotto {
namespace {

constexpr std::string_view kCa = "sync.tls.ca";
constexpr std::string_view kCert = "sync.tls.cert";
constexpr std::string_view kKey = "sync.tls.key";
constexpr std::string_view kCrl = "sync.tls.crl";

bool IsReadableByOthers(const std::string& path) {
  struct stat info {};
  return !IsVariableSource(path) && stat(path.c_str(), &info) == 0 && (info.st_mode & 077) != 0;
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
  void Add(FindingLevel level, std::string_view key, std::string_view code, std::string message,
           std::string fix) {
    findings_.push_back(
        {level, std::string(code), std::string(key), std::move(message), std::move(fix)});
  }
  void AddStatus(std::string_view key, const absl::Status& status, std::string fix) {
    Add(FindingLevel::kError, key, ErrorCode(status), std::string(status.message()),
        std::move(fix));
  }
  std::string Reissue() const {
    if (IsReplica(config_))
      return "Check that " + config_.tls.ca + " was created for the cluster " +
             config_.node.cluster + " (node.cluster).";
    return absl::StrCat("sotto certs issue ", config_.node.name, " --renew --dir DIR");
  }

  void CheckTrust() {
    if (!texts_.ca) return;
    absl::StatusOr<TrustStoreRef> made =
        TrustStore::Create(*texts_.ca, texts_.crl ? RevocationText(*texts_.crl) : "",
                           config_.node.cluster, /*generation=*/1);
    if (made.ok()) {
      trust_ = *std::move(made);
      return;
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
    // Dates end no start: they are judged below.
    const absl::StatusOr<CertificateIdentity> identity =
        trust_->Verify(*(*pair)->certificate(), (*pair)->chain(), CertificateRole::kNode, kAnyTime);
    if (!identity.ok()) {
      const std::string code = ErrorCode(identity.status());
      return Add(FindingLevel::kError, kCert, code,
                 absl::StrCat(identity.status().message(),
                              code == codes::kCertUntrusted ? "; " + HeldText(**pair) : ""),
                 Reissue());
    }
    if (identity->name != config_.node.name) {
      Add(FindingLevel::kError, kCert, codes::kCertWrongName,
          absl::StrCat(config_.tls.cert, " was issued for node \"", identity->name,
                       "\", but node.name is \"", config_.node.name, "\""),
          Reissue());
    }
    for (const ValidityFinding& found :
         JudgeValidity(ValidityItemsOf(**pair, *trust_), config_.node.name, now_,
                       IsReplica(config_) ? kReplicaCaGuide : "")) {
      const std::string_view key = found.kind == ValidityKind::kNode        ? kCert
                                   : found.kind == ValidityKind::kAuthority ? kCa
                                                                            : kCrl;
      Add(found.level == ValidityLevel::kNote ? FindingLevel::kNote : FindingLevel::kWarning, key,
          found.code, found.text, found.fix);
    }
  }

  // Whom the file of authorities has instead.
  std::string HeldText(const Credentials& pair) const {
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
    return absl::StrCat(config_.tls.ca, " contains ",
                        has_name ? issuer + ", but its key did not sign this certificate"
                                 : absl::StrJoin(held, " and "));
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
