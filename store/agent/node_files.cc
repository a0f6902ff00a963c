#include "store/agent/node_files.h"

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/pki/certificate.h"
#include "gossip/base/coded_error.h"
#include "gossip/base/status_macros.h"
#include "store/certificates/certificate_keeper.h"
#include "store/certificates/evicted_file.h"
#include "store/certificates/renewed_pair.h"
#include "store/files/node_state.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_text.h"
#include "store/files/state_folder.h"
#include "store/keys/kept_keys.h"

namespace sotto {
namespace {

absl::Status Read(const std::string& path, const char* field, std::string* text) {
  absl::StatusOr<std::string> read = ReadPemFile(path);
  if (!read.ok()) return WithContext(read.status(), field);
  *text = *std::move(read);
  return absl::OkStatus();
}

absl::StatusOr<TlsMaterial> ReadTls(const NodeFiles& files) {
  TlsMaterial tls;
  SOTTO_RETURN_IF_ERROR(Read(files.ca, "ca", &tls.ca_pem));
  SOTTO_RETURN_IF_ERROR(Read(files.cert, "cert", &tls.cert_pem));
  if (!files.crl.empty()) {
    absl::StatusOr<std::string> lists = ReadRevocationFile(files.crl);
    if (!lists.ok()) return WithContext(lists.status(), "crl");
    tls.crl_pem = *std::move(lists);
  }
  const absl::StatusOr<SecretBytes> key = ReadSecretText(files.key, SecretForm::kPem);
  if (!key.ok()) return WithContext(key.status(), "key");
  tls.key_pem.assign(key->view().begin(), key->view().end());
  tls.ca_file = files.ca;
  tls.cert_file = files.cert;
  tls.key_file = files.key;
  tls.crl_file = files.crl;
  return tls;
}

absl::StatusOr<CertificateIdentity> IdentityOf(const TlsMaterial& tls) {
  // The file may hold the intermediates above it, too, in any order.
  const absl::StatusOr<CredentialsRef> pair = Credentials::FromPem(tls.cert_pem, tls.key_pem);
  if (pair.ok()) return (*pair)->certificate()->Identity();
  // Node::Start refuses the pair, and says why.
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef certificate, Certificate::FromPem(tls.cert_pem));
  return certificate->Identity();
}

KeySources SourcesOf(const NodeFiles& files, const std::string& cluster, const std::string& name,
                     std::shared_ptr<NodeState> state) {
  KeySources sources;
  sources.cluster = cluster;
  sources.node = name;
  sources.store = StoreUrlIn(state->folder(), files.state, files.store);
  sources.password = files.store_password;
  sources.kek = files.kek;
  sources.state = std::move(state);
  sources.rotation.interval_ms = files.rotation_interval.count();
  sources.rotation.retire_after_ms = files.retire_after.count();
  return sources;
}

// The pair that took the place of the one in the files, if any, and who sees to the next.
std::shared_ptr<CertificateCourier> Renew(const std::string& cluster, const std::string& name,
                                          const std::string& state_dir, const LogSink& log,
                                          TlsMaterial* tls) {
  auto keeper = std::make_shared<CertificateKeeper>(cluster, name, state_dir, log);
  PemPair pair{std::move(tls->cert_pem), std::move(tls->key_pem)};
  keeper->SetConfigured(UseRenewedPair(state_dir, &pair));
  tls->cert_pem = std::move(pair.certificate_pem);
  tls->key_pem = std::move(pair.key_pem);
  tls->evicted = ReadEvicted(state_dir);
  return keeper;
}

}  // namespace

NodeFiles NodeFiles::In(const std::string& folder) {
  NodeFiles files;
  files.ca = absl::StrCat(folder, "/pki/ca.crt");
  files.cert = absl::StrCat(folder, "/pki/node.crt");
  files.key = absl::StrCat(folder, "/pki/node.key");
  files.store = absl::StrCat("sqlite:", folder, "/state/sotto.db");
  files.state = absl::StrCat(folder, "/state");
  return files;
}

absl::Status LoadNodeFiles(const NodeFiles& files, NodeOptions* options) {
  SOTTO_ASSIGN_OR_RETURN(TlsMaterial tls, ReadTls(files));
  const absl::StatusOr<CertificateIdentity> identity = IdentityOf(tls);
  if (!identity.ok()) return WithContext(identity.status(), absl::StrCat("cert: ", files.cert));
  const std::string cluster = options->cluster.empty() ? identity->cluster : options->cluster;
  const std::string name = options->name.empty() ? identity->name : options->name;

  absl::StatusOr<std::unique_ptr<NodeState>> opened =
      NodeState::Open(StateFolderIn(files.state), cluster, name);
  if (!opened.ok()) return WithContext(opened.status(), "state");
  const std::shared_ptr<NodeState> state = *std::move(opened);
  SOTTO_ASSIGN_OR_RETURN(KeptKeys keys, ReadKeptKeys(SourcesOf(files, cluster, name, state)));
  // Durable before anything is said under it.
  const absl::StatusOr<uint32_t> boot_number = state->Bump();
  if (!boot_number.ok()) return WithContext(boot_number.status(), "state");

  options->certificates = Renew(cluster, name, state->folder(), options->log, &tls);
  options->cluster = cluster;
  options->name = name;
  options->tls = std::move(tls);
  options->keys = std::move(keys.keys);
  options->courier = std::move(keys.keeper);
  options->boot_number = *boot_number;
  options->persist_boot = [state](uint32_t boot) { return state->RaiseTo(boot); };
  return absl::OkStatus();
}

}  // namespace sotto
