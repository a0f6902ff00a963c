#include "cmd/agent/certs/tls_identity.h"

#include <tuple>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "cmd/agent/certs/replica_certificate.h"
#include "cmd/agent/certs/unattended_change.h"
#include "cmd/agent/settings.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/trust_manager.h"
#include "store/files/file_rules.h"

namespace sotto {

TlsIdentity::TlsIdentity(AgentConfig config, TlsFiles files, LogSink log,
                         std::function<int64_t()> unix_s)
    : keeper_(std::make_shared<CertificateKeeper>(config.node.cluster, config.node.name,
                                                  config.node.state_dir, std::move(log),
                                                  std::move(unix_s))),
      config_(std::move(config)),
      files_(std::move(files)) {
  keeper_->SetInUse(files_.cert_pem, files_.key_pem, files_.configured);
}

absl::Status TlsIdentity::Begin(AgentEnv* env) {
  env_ = env;
  keeper_->ApplyBy([this] { return UseRenewed(); });
  const MutexLock change(change_mutex_);
  const MutexLock lock(mutex_);
  SOTTO_ASSIGN_OR_RETURN(summaries_, SummarizeCertificates(files_, config_.node.cluster));
  return absl::OkStatus();
}

absl::Status TlsIdentity::Reload() {
  const MutexLock change(change_mutex_);
  SOTTO_ASSIGN_OR_RETURN(const TlsFiles files, ReadTlsFiles(config_));
  return Apply(files);
}

std::string TlsIdentity::ChangedStamp() {
  const MutexLock change(change_mutex_);
  const std::string stamp = StampTlsFiles(config_.tls);
  return stamp == files_.stamp ? "" : stamp;
}

absl::StatusOr<bool> TlsIdentity::ReloadChanged(const std::string& stamp) {
  const MutexLock change(change_mutex_);
  const absl::StatusOr<TlsFiles> files = ReadTlsFiles(config_);
  if (StampTlsFiles(config_.tls) != stamp) return false;
  const auto content = [](const TlsFiles& of) {
    return std::tie(of.ca_pem, of.cert_pem, of.key_pem, of.crl_pem, of.configured);
  };
  const bool differs = !files.ok() || content(*files) != content(files_);
  absl::Status status = files.ok() && differs ? ApplyUnattended(*files) : files.status();
  if (status.ok()) {
    files_.stamp = stamp;
    return differs;
  }
  // An unusable certificate must not hold up a revocation.
  if (config_.tls.crl.empty()) return status;
  const absl::StatusOr<std::string> list = ReadPublicFile("sync.tls.crl", config_.tls.crl);
  if (!list.ok() || *list == files_.crl_pem || StampTlsFiles(config_.tls) != stamp) return status;
  TlsFiles with_list = files_;
  with_list.crl_pem = RevocationText(*list);
  ApplyUnattended(with_list).IgnoreError();
  return status;
}

absl::Status TlsIdentity::CheckRestart() {
  const MutexLock change(change_mutex_);
  SOTTO_ASSIGN_OR_RETURN(const TlsFiles files, ReadTlsFiles(config_));
  NodeOptions options;
  options.cluster = config_.node.cluster;
  options.name = config_.node.name;
  options.tls = ToMaterial(files);
  const absl::Cleanup wipe = [&options] { WipeText(&options.tls.key_pem); };
  if (PolicyOf(config_).signs_own_certificate) {
    WipeText(&options.tls.key_pem);
    SOTTO_ASSIGN_OR_RETURN(PemPair pair, SignReplicaCertificate(config_, env_->UnixS()));
    options.tls.cert_pem = std::move(pair.certificate_pem);
    options.tls.key_pem = std::move(pair.key_pem);
  }
  return LoadInitialTls(options).status();
}

void TlsIdentity::Reconfigure(const std::function<AgentConfig::Tls(const TlsFiles&)>& reload) {
  const MutexLock change(change_mutex_);
  config_.tls = reload(files_);
}

absl::Status TlsIdentity::UseRenewed() {
  SOTTO_RETURN_IF_ERROR(Reload());
  const int64_t end = env_->View()->certificate_not_after_unix_s;
  env_->Log({LogLevel::kInfo,
             "certificate_renewed",
             {{"days", absl::StrCat((end - env_->UnixS()) / 86'400)}}});
  return absl::OkStatus();
}

absl::Status TlsIdentity::ApplyUnattended(const TlsFiles& files) {
  const int64_t valid_s = env_->View()->certificate_not_after_unix_s - env_->UnixS();
  SOTTO_RETURN_IF_ERROR(CheckUnattendedChange(files_, files, config_.node.cluster, valid_s));
  return Apply(files);
}

absl::Status TlsIdentity::Apply(const TlsFiles& files) {
  // The node checks this too, but only after the summary below has parsed the files.
  SOTTO_RETURN_IF_ERROR(Credentials::FromPem(files.cert_pem, files.key_pem).status());
  // The node's record may have changed the CAs since it was last stored.
  TlsFiles current = files;
  current.evicted += "\n" + env_->Tls().evicted;
  SOTTO_ASSIGN_OR_RETURN(auto certificates, SummarizeCertificates(current, config_.node.cluster));
  SOTTO_RETURN_IF_ERROR(InTlsSettings(env_->ReloadTls(ToMaterial(files))));
  keeper_->SetInUse(files.cert_pem, files.key_pem, files.configured);
  files_ = files;
  const MutexLock lock(mutex_);
  summaries_ = std::move(certificates);
  return absl::OkStatus();
}

std::vector<CertificateSummary> TlsIdentity::Summaries() const {
  const MutexLock lock(mutex_);
  return summaries_;
}

}  // namespace sotto
