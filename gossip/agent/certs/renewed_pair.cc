#include "gossip/agent/certs/renewed_pair.h"

#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

constexpr char kFor[] = "in place of ";
constexpr std::string_view kKeyBegins = "-----BEGIN PRIVATE KEY-----";

// Null: the pair is not usable.
CertificateRef LeafOf(const PemPair& pair) {
  const absl::StatusOr<CredentialsRef> read =
      Credentials::FromPem(pair.certificate_pem, pair.key_pem);
  return read.ok() ? (*read)->certificate() : nullptr;
}

}  // namespace

std::string RenewedPairPath(const std::string& state_dir) {
  return StateDirectory(state_dir).PathOf(StateFile::kRenewed);
}

std::string FingerprintOf(const Certificate& certificate) {
  return Hex(certificate.sha256().bytes);
}

std::string FingerprintOf(const PemPair& pair) {
  const CertificateRef leaf = LeafOf(pair);
  return leaf == nullptr ? std::string() : FingerprintOf(*leaf);
}

absl::StatusOr<PemPair> ReadRenewedPair(const std::string& state_dir, const std::string& configured,
                                        std::optional<uid_t> also_owner) {
  const std::string path = RenewedPairPath(state_dir);
  const auto damaged = [&path] {
    return CodedError(absl::StatusCode::kDataLoss, codes::kStateCorrupt, path + " is damaged");
  };
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes read, ReadSecretFile(path, {.also_owner = also_owner}));
  const std::string_view file(reinterpret_cast<const char*>(read.view().data()), read.size());
  const std::string_view text = StripChecksum(file).value_or("");
  const size_t begin = text.find('\n') + 1;
  const size_t key = text.find(kKeyBegins);
  // A damaged certificate may still parse, but no member would accept it.
  if (!text.ends_with('\n') || key == text.npos) return damaged();
  if (text.substr(0, begin) != absl::StrCat(kFor, configured, "\n")) {
    return CodedError(
        absl::StatusCode::kNotFound, codes::kFileMissing,
        path + " holds a renewed certificate, but not for the certificate in sync.tls.cert");
  }
  PemPair renewed{std::string(text.substr(begin, key - begin)), std::string(text.substr(key))};
  if (!FingerprintOf(renewed).empty()) return renewed;
  return damaged();
}

bool PrefersRenewed(const Certificate& configured, const Certificate& renewed, int64_t now_unix_s) {
  // After a change of CA, the configured certificate is no longer trusted.
  return renewed.not_before_unix_s() <= now_unix_s || !IsValidAt(configured, now_unix_s) ||
         !HaveSameSigner(configured, renewed);
}

std::string UseRenewedPair(const std::string& state_dir, PemPair* pair,
                           std::optional<uid_t> also_owner) {
  const CertificateRef configured = LeafOf(*pair);
  if (configured == nullptr) return {};
  std::string fingerprint = FingerprintOf(*configured);
  absl::StatusOr<PemPair> renewed = ReadRenewedPair(state_dir, fingerprint, also_owner);
  if (!renewed.ok()) return fingerprint;
  if (PrefersRenewed(*configured, *LeafOf(*renewed), UnixSeconds())) std::swap(*pair, *renewed);
  return fingerprint;
}

absl::Status KeepRenewedPair(const std::string& state_dir, const std::string& configured,
                             const PemPair& renewed) {
  WipedText text = absl::StrCat(kFor, configured, "\n", renewed.certificate_pem, renewed.key_pem);
  AppendChecksum(&text);
  return StateDirectory(state_dir).WriteBytes(StateFile::kRenewed, text);
}

}  // namespace sotto
