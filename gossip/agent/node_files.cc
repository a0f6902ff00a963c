#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "crypto/openssl_check.h"
#include "gossip/agent/certs/certificate_keeper.h"
#include "gossip/agent/certs/evicted_file.h"
#include "gossip/agent/certs/renewed_pair.h"
#include "gossip/agent/hosts/roster_inputs.h"
#include "gossip/agent/keys/key_startup.h"
#include "gossip/agent/keys/standalone_keys.h"
#include "gossip/agent/settings.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "sotto/store.h"
#include "store/files/node_state.h"
#include "store/files/revocation_file.h"
#include "store/files/secret_source.h"
#include "store/files/state_directory.h"
#include "store/files/state_folder.h"

namespace sotto {
namespace {

absl::Status Read(const std::string& path, const char* field, std::string* text) {
  absl::StatusOr<std::string> read = ReadPemSource(path);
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
  const absl::StatusOr<SecretBytes> key = ReadSecretPemSource(files.key);
  if (!key.ok()) return WithContext(key.status(), "key");
  tls.key_pem.assign(key->view().begin(), key->view().end());
  tls.ca_file = files.ca;
  tls.cert_file = files.cert;
  tls.key_file = files.key;
  tls.crl_file = files.crl;
  tls.members = files.members;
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

// A plain node has no key cache, and never creates a key.
KeyStartup KeyStartupOf(const NodeFiles& files, const std::string& cluster, const std::string& name,
                        std::shared_ptr<NodeState> state) {
  KeyStartup start;
  AgentConfig& config = start.config;
  config.node = {cluster, name, {}, state->folder()};
  config.tls.cert = files.cert;
  config.encryption.kek = files.kek;
  config.store.url = StoreUrlIn(state->folder(), files.state, files.store);
  config.store.password = files.store_password;
  config.store.when_down = "refuse";
  // "For ever" must not overflow in nanoseconds.
  const auto bounded = [](std::chrono::milliseconds time) {
    constexpr int64_t kCenturyMs = int64_t{36'500} * 86'400'000;
    return Duration::Millis(std::clamp<int64_t>(time.count(), -kCenturyMs, kCenturyMs));
  };
  config.rotation.interval = bounded(files.rotation_interval);
  config.rotation.retire_after = bounded(files.retire_after);
  start.state = std::move(state);
  start.is_read_only = true;
  return start;
}

// The message of an error begins with "kek", "store" or "state".
absl::StatusOr<std::shared_ptr<StandaloneKeys>> OpenStandaloneKeys(const KeyStartup& start) {
  const absl::StatusOr<KekRingRef> keks = KekLoader().Load(KekSettingsOf(start.config));
  if (!keks.ok()) return WithContext(keks.status(), "kek");
  const absl::StatusOr<FirstKeys> keys = ReadFirstKeys(start, *keks);
  if (!keys.ok()) return WithContext(keys.status(), "store");
  const absl::Status stored = RecordStart(*keys->keyring, start.state.get());
  if (!stored.ok()) return WithContext(stored, "state");
  return std::make_shared<StandaloneKeys>(KeyOptionsOf(start, *keys),
                                          RosterOptionsOf(start.config, {}, UnixMillis));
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
  files.store = StateDirectory(folder + "/state").DatabaseUrl();
  files.state = absl::StrCat(folder, "/state");
  return files;
}

absl::Status LoadNodeFiles(const NodeFiles& files, NodeOptions* options) {
  SOTTO_RETURN_IF_ERROR(CheckLinkedOpenSsl());
  SOTTO_ASSIGN_OR_RETURN(TlsMaterial tls, ReadTls(files));
  const absl::StatusOr<CertificateIdentity> identity = IdentityOf(tls);
  const bool is_named =
      !files.members.empty() && !options->cluster.empty() && !options->name.empty();
  if (!identity.ok() && !is_named)
    return WithContext(identity.status(), absl::StrCat("cert: ", files.cert));
  const std::string cluster = options->cluster.empty() ? identity->cluster : options->cluster;
  const std::string name = options->name.empty() ? identity->name : options->name;

  absl::StatusOr<std::unique_ptr<NodeState>> opened =
      NodeState::Open(StateFolderIn(files.state), cluster, name);
  if (!opened.ok()) return WithContext(opened.status(), "state");
  const std::shared_ptr<NodeState> state = *std::move(opened);
  KeyStartup start = KeyStartupOf(files, cluster, name, state);
  start.ca_pem = tls.ca_pem;
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<StandaloneKeys> standalone,
                         OpenStandaloneKeys(start));

  options->certificates = Renew(cluster, name, state->folder(), options->log, &tls);
  options->cluster = cluster;
  options->name = name;
  options->tls = std::move(tls);
  options->keys = standalone->keys.keyring().ring().Keys();
  options->courier = standalone->courier();
  options->boot_number = state->boot_number();  // OpenStandaloneKeys has raised it
  options->persist_boot = [state](uint32_t boot) { return state->RaiseTo(boot); };
  return absl::OkStatus();
}

}  // namespace sotto
