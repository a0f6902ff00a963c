#include "gossip/agent/certs/tls_files.h"

#include <unistd.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_replace.h"
#include "crypto/pki/certificate_request.h"
#include "crypto/pki/pem_text.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/settings.h"
#include "gossip/agent/state_loss.h"
#include "gossip/base/clock.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/file_info.h"
#include "store/files/node_state.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/files/state_folder.h"

namespace sotto {
namespace {

// An issuer that has lost `renewed.pem` after a CA rotation has only a certificate of the retired
// CA. It may be the only host that can sign a new one.
absl::Status RenewUnderNewCa(const AgentConfig& config) {
  const std::string& state_dir = config.node.state_dir;
  SOTTO_RETURN_IF_ERROR(Issuer::Open(state_dir).status());
  SOTTO_ASSIGN_OR_RETURN(const TlsFiles files, ReadTlsFiles(config));
  const std::string cas = EffectiveCaPem(state_dir, config.node.cluster, files.ca_pem);
  if (cas == files.ca_pem) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const std::vector<CertificateRef> chain,
                         Certificate::AllFromPem(files.cert_pem));
  SOTTO_ASSIGN_OR_RETURN(const TrustStoreRef trust,
                         TrustStore::Create(cas, "", config.node.cluster, 1, nullptr, ""));
  const absl::Status verdict =
      trust->Verify(*chain.front(), chain, CertificateRole::kNode, kAnyTime).status();
  if (ErrorCode(verdict) != codes::kCertUntrusted) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(const Issuer issuer, Issuer::OpenTrusted(state_dir, cas));
  SOTTO_ASSIGN_OR_RETURN(const std::string request, CreateCertificateRequest(files.key_pem));
  SOTTO_ASSIGN_OR_RETURN(
      const CertificateRef renewed,
      issuer.Renew({config.node.cluster, CertificateRole::kNode, config.node.name}, *chain.front(),
                   request));
  return KeepRenewedPair(state_dir, files.configured, {ToPem(*renewed), files.key_pem});
}

}  // namespace

absl::StatusOr<std::string> ReadPublicFile(std::string_view key, const std::string& path) {
  return key == "sync.tls.crl" ? ReadRevocationFile(path) : ReadPemSource(path);
}

std::string StampTlsFiles(const AgentConfig::Tls& tls) {
  std::string stamp;
  for (const std::string* source : {&tls.ca, &tls.cert, &tls.key, &tls.crl}) {
    stamp += (IsVariableSource(*source) ? "" : FileStamp(*source)) + ";";
  }
  return stamp;
}

absl::StatusOr<TlsFiles> ReadTlsFiles(const AgentConfig& config, std::optional<uid_t> also_owner) {
  SOTTO_ASSIGN_OR_RETURN(TlsFiles files, ReadConfiguredTlsFiles(config, also_owner));
  PemPair pair{std::move(files.cert_pem), std::move(files.key_pem)};
  SOTTO_RETURN_IF_ERROR(UseReplacedCa(config.node.state_dir, &files.ca_pem, &pair, also_owner));
  files.configured = UseRenewedPair(config.node.state_dir, &pair, also_owner);
  files.evicted = ReadEvicted(config.node.state_dir);
  files.cert_pem = std::move(pair.certificate_pem);
  files.key_pem = std::move(pair.key_pem);
  return files;
}

absl::StatusOr<TlsFiles> ReadConfiguredTlsFiles(const AgentConfig& config,
                                                std::optional<uid_t> also_owner) {
  const auto in_setting = [](const absl::Status& error, std::string_view setting) {
    return WithContext(WithDetail(error, ErrorDetail::kTlsSetting, setting), setting);
  };
  TlsFiles files;
  files.members = config.tls.members;
  files.stamp = StampTlsFiles(config.tls);
  struct Source {
    std::string_view key;
    const std::string& path;
    std::string* text;
  };
  for (const Source& source : {Source{"sync.tls.ca", config.tls.ca, &files.ca_pem},
                               Source{"sync.tls.cert", config.tls.cert, &files.cert_pem},
                               Source{"sync.tls.crl", config.tls.crl, &files.crl_pem}}) {
    if (source.path.empty()) continue;
    absl::StatusOr<std::string> text = ReadPublicFile(source.key, source.path);
    if (!text.ok()) return in_setting(text.status(), source.key);
    *source.text = *std::move(text);
  }
  if (!config.tls.crl.empty()) files.crl_pem = RevocationText(std::move(files.crl_pem));
  const absl::StatusOr<SecretBytes> key = ReadSecretPemSource(config.tls.key, also_owner);
  if (!key.ok()) return in_setting(key.status(), "sync.tls.key");
  files.key_pem.assign(key->view().begin(), key->view().end());
  return files;
}

std::string RevocationText(std::string text) { return text.empty() ? "\n" : std::move(text); }

bool HoldsPrivateKey(const std::string& text) {
  const internal::PemText pem(text);
  return std::any_of(pem.blocks().begin(), pem.blocks().end(), [](const internal::PemBlock& block) {
    return !block.label.empty() && block.IsPrivateKey();
  });
}

TlsMaterial ToMaterial(const TlsFiles& files) {
  TlsMaterial material{files.ca_pem, files.cert_pem, files.key_pem, files.crl_pem};
  material.evicted = files.evicted;
  material.members = files.members;
  return material;
}

absl::Status InTlsSettings(const absl::Status& error) {
  const std::string field = DetailOf(error, ErrorDetail::kTlsSetting);
  if (!field.ends_with("_pem")) return error;
  const std::string setting = "sync." + field.substr(0, field.rfind('_'));
  absl::Status renamed(error.code(), absl::StrReplaceAll(error.message(), {{field, setting}}));
  error.ForEachPayload([&](auto url, const auto& payload) { renamed.SetPayload(url, payload); });
  return renamed;
}

absl::Status PrepareIdentity(const AgentConfig& config) {
  CloseStateFolder(config.node.state_dir);
  for (const std::string& key : {config.tls.key, config.tls.ca_key}) {
    // One variable may hold both a certificate and its key.
    if (key != config.tls.ca && key != config.tls.cert) EraseVariableSource(key);
  }
  if (PolicyOf(config).signs_own_certificate)
    return StoreReplicaCertificate(config, UnixMillis() / 1000);
  const std::string& state_dir = config.node.state_dir;
  if (StateDirectory(state_dir).Has(StateFile::kRejoinUnfinished)) {
    return CodedError(absl::StatusCode::kFailedPrecondition, codes::kRejoinUnfinished,
                      "the last `sotto join` on this host did not finish");
  }
  if (StateDirectory(state_dir).HasLost(StateFile::kReplacedCa)) {
    // Without this, the configuration check would blame the certificate.
    SOTTO_ASSIGN_OR_RETURN(const auto state,
                           NodeState::Open(state_dir, config.node.cluster, config.node.name));
    SOTTO_RETURN_IF_ERROR(CheckStateFiles(*state, [](const LogRecord&) {}).status());
  }
  // If this fails, the configuration check reports the untrusted certificate.
  static_cast<void>(RenewUnderNewCa(config));
  return absl::OkStatus();
}

}  // namespace sotto
