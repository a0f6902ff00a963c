#include "gossip/agent/certs/replica_certificate.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "crypto/pki/succession.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"
#include "store/files/node_state.h"
#include "store/files/secret_source.h"

namespace sotto {
namespace {

CertificateIdentity ReplicaIdentity(const AgentConfig& config) {
  return {config.node.cluster, CertificateRole::kNode, config.node.name};
}

absl::StatusOr<TrustStoreRef> ReadReplicaCas(const AgentConfig& config) {
  SOTTO_ASSIGN_OR_RETURN(const WipedText pem, ReadPemSource(config.tls.ca));
  // The node keeps the text of this file in memory.
  if (HoldsPrivateKey(pem)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCertHoldsKey,
                        config.tls.ca + " contains a private key. Keep only certificates there");
  }
  return TrustStore::Create(pem, "", config.node.cluster, /*generation=*/1);
}

// A CA that was extended has several certificates for one key. The last to expire signs.
absl::StatusOr<CertificateRef> FindCaOfKey(const AgentConfig& config, const TrustStore& trust,
                                           const std::string& key_pem) {
  std::string bundle;
  for (const CertificateRef& ca : trust.authorities()) bundle += ToPem(*ca);
  const absl::StatusOr<CredentialsRef> match = Credentials::FromPem(bundle, key_pem);
  if (match.ok()) return (*match)->certificate();
  return AdvisedError(absl::StatusCode::kFailedPrecondition, ErrorCode(match.status()),
                      absl::StrCat(config.tls.ca_key, " is not the key of any CA in ",
                                   config.tls.ca, ": ", match.status().message(),
                                   ". Use both files from the same `sotto certs ca create`"));
}

absl::StatusOr<PemPair> SignWithCaKey(const AgentConfig& config, const TrustStore& trust,
                                      int64_t now_unix_s) {
  SOTTO_ASSIGN_OR_RETURN(const SecretBytes key,
                         ReadSecretPemSource(config.tls.ca_key, ServiceOwner(config)));
  PemPair authority{"", std::string(key.view().begin(), key.view().end())};
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef ca, FindCaOfKey(config, trust, authority.key_pem));
  if (ca->not_after_unix_s() <= now_unix_s) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kCaExpired,
                        absl::StrCat("the CA of this key has expired. Check this host's clock. If "
                                     "it is right, replace the CA: ",
                                     kReplicaCaGuide));
  }
  authority.certificate_pem = ToPem(*ca);
  return IssueCertificate(authority, {.identity = ReplicaIdentity(config),
                                      .not_before_unix_s = ca->not_before_unix_s(),
                                      .not_after_unix_s = ca->not_after_unix_s()});
}

// Whether the stored certificate matches its key, and has the name, signer and expiry of `fresh`.
bool CanReuseStoredPair(const AgentConfig& config, const Certificate& fresh) {
  const absl::StatusOr<TlsFiles> files = ReadConfiguredTlsFiles(config);
  if (!files.ok()) return false;
  const absl::StatusOr<CredentialsRef> pair = Credentials::FromPem(files->cert_pem, files->key_pem);
  const auto cas = Certificate::AllFromPem(files->ca_pem);
  if (!pair.ok() || !cas.ok()) return false;
  const Certificate& stored = *(*pair)->certificate();
  const absl::StatusOr<CertificateIdentity> identity = stored.Identity();
  return identity.ok() && ToUri(*identity) == ToUri(ReplicaIdentity(config)) &&
         SignerOf(stored, *cas) == SignerOf(fresh, *cas) &&
         stored.not_after_unix_s() == fresh.not_after_unix_s();
}

}  // namespace

absl::StatusOr<PemPair> SignReplicaCertificate(const AgentConfig& config, int64_t now_unix_s) {
  const absl::StatusOr<TrustStoreRef> trust = ReadReplicaCas(config);
  if (!trust.ok()) return WithContext(trust.status(), "sync.tls.ca");
  absl::StatusOr<PemPair> pair = SignWithCaKey(config, **trust, now_unix_s);
  if (!pair.ok()) return WithContext(pair.status(), "sync.tls.ca_key");
  return pair;
}

absl::Status StoreReplicaCertificate(const AgentConfig& config, int64_t now_unix_s) {
  SOTTO_ASSIGN_OR_RETURN(const PemPair pair, SignReplicaCertificate(config, now_unix_s));
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef fresh, Certificate::FromPem(pair.certificate_pem));
  if (CanReuseStoredPair(config, *fresh)) return absl::OkStatus();
  // This fails if another node owns or uses the directory, so that node keeps its files.
  SOTTO_ASSIGN_OR_RETURN(
      const auto locked_state,
      NodeState::Open(config.node.state_dir, config.node.cluster, config.node.name));
  SOTTO_RETURN_IF_ERROR(MakeFolders(FolderOf(config.tls.key), 0700));
  SOTTO_RETURN_IF_ERROR(AtomicWrite(config.tls.key, pair.key_pem, 0600));
  return AtomicWrite(config.tls.cert, pair.certificate_pem, 0644);
}

absl::Status ReplicaIsNoIssuer() {
  return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kNoIssuer,
                      absl::StrCat("a replica cannot be an issuer, because it keeps no state. To "
                                   "replace the CA, see ",
                                   kReplicaCaGuide));
}

}  // namespace sotto
