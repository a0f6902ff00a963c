#include "gossip/agent/certs/effective_ca.h"

#include <unistd.h>

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/base/status_macros.h"
#include "gossip/base/text.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/checked_file.h"
#include "store/files/file_rules.h"
#include "store/files/state_directory.h"

namespace sotto {
namespace {

std::vector<CertificateRef> CertificatesIn(std::string_view pem) {
  return Certificate::AllFromPem(pem).value_or(std::vector<CertificateRef>());
}

std::string LineFor(const Certificate& replaced) {
  return absl::StrCat("replaces ", Hex(replaced.sha256().bytes), "\n");
}

absl::Status Damaged(const std::string& path) {
  return CodedError(
      absl::StatusCode::kDataLoss, codes::kStateCorrupt,
      path +
          " is damaged. It holds the CA that replaced a compromised one, so this host cannot run "
          "without it. Restore the file, or rejoin with a token from `sotto invite`");
}

}  // namespace

std::string EffectiveCaPem(const std::string& state_dir, std::string_view cluster,
                           std::string ca_pem) {
  const std::string stored = ReadEvicted(state_dir);
  if (stored.empty()) return ca_pem;
  const absl::StatusOr<TrustStoreRef> trust =
      TrustStore::Create(ca_pem, "", cluster, 1, nullptr, stored);
  if (!trust.ok()) return ca_pem;
  const ClusterRecord& record = (*trust)->record();
  if (record.Entries("ca-new").empty() && record.Entries("ca-retired").empty()) return ca_pem;
  std::string effective;
  for (const CertificateRef& ca : (*trust)->authorities()) effective += ToPem(*ca);
  return effective;
}

// The body has one line for each replaced certificate, then the CA, the certificate and its key.
absl::Status KeepReplacedCa(const std::string& state_dir, std::string_view configured_ca_pem,
                            std::string_view configured_cert_pem, std::string_view ca_pem,
                            const PemPair& pair) {
  WipedText body;
  for (const std::string_view pem : {configured_ca_pem, configured_cert_pem}) {
    for (const CertificateRef& replaced : CertificatesIn(pem)) body += LineFor(*replaced);
  }
  absl::StrAppend(&body, std::string(ca_pem), pair.certificate_pem, pair.key_pem);
  const WipedText text = WithChecksum(InfoOf(StateFile::kReplacedCa).header, body);
  return StateDirectory(state_dir).WriteBytes(StateFile::kReplacedCa, text);
}

absl::Status UseReplacedCa(const std::string& state_dir, std::string* ca_pem, PemPair* pair,
                           std::optional<uid_t> also_owner) {
  const std::string path = StateDirectory(state_dir).PathOf(StateFile::kReplacedCa);
  // A user who cannot enter the state directory cannot run the node either.
  if (access(path.c_str(), F_OK) != 0) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes file, ReadSecretFile(path, {.also_owner = also_owner}));
  const WipedText body =
      CheckedBody(InfoOf(StateFile::kReplacedCa).header,
                  {reinterpret_cast<const char*>(file.view().data()), file.size()})
          .value_or("");
  const size_t key = body.find("-----BEGIN PRIVATE KEY-----");
  const std::vector<CertificateRef> stored = CertificatesIn(std::string_view(body).substr(0, key));
  if (key == std::string::npos || stored.size() != 2) return Damaged(path);
  const auto is_replaced = [&](const CertificateRef& configured) {
    return body.find(LineFor(*configured)) != std::string::npos;
  };

  std::vector<CertificateRef> cas = CertificatesIn(*ca_pem);
  if (std::erase_if(cas, is_replaced) > 0) {
    *ca_pem = ToPem(*stored[0]);
    for (const CertificateRef& added_since : cas) *ca_pem += ToPem(*added_since);
  }
  for (const CertificateRef& configured : CertificatesIn(pair->certificate_pem)) {
    if (configured->IsAuthority() || !is_replaced(configured)) continue;
    *pair = {ToPem(*stored[1]), body.substr(key)};
  }
  return absl::OkStatus();
}

}  // namespace sotto
