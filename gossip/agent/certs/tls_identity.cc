#include "gossip/agent/certs/tls_identity.h"

#include <tuple>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "crypto/pki/kept_revocations.h"
#include "gossip/agent/certs/replica_certificate.h"
#include "gossip/agent/findings/certificates.h"
#include "gossip/agent/settings.h"
#include "gossip/base/error_details.h"
#include "gossip/base/status_macros.h"
#include "gossip/node/trust_manager.h"
#include "sotto/certificate.h"
#include "sotto/coded_error.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

// Whether `trust` lacks the CA of the certificate in `peer`.
bool LacksCaOf(const TrustStore& trust, const TlsFiles& peer) {
  const auto pair = Credentials::FromPem(peer.cert_pem, peer.key_pem);
  if (!pair.ok()) return false;
  const auto verdict =
      trust.Verify(*(*pair)->certificate(), (*pair)->chain(), CertificateRole::kNode, kAnyTime);
  return ErrorCode(verdict.status()) == codes::kCertUntrusted;
}

bool LacksCaOf(const TlsFiles& verifier, const TlsFiles& peer, const std::string& cluster) {
  const auto trust = TrustStore::Create(verifier.ca_pem, "", cluster, 0, nullptr, verifier.evicted);
  return trust.ok() && LacksCaOf(**trust, peer);
}

// Whether `next` is valid in itself, but cuts the node off from members that still use `current`.
bool SwitchesCa(const TlsFiles& current, const TlsFiles& next, const std::string& cluster) {
  return current.ca_pem != next.ca_pem && !LacksCaOf(next, next, cluster) &&
         (LacksCaOf(current, next, cluster) || LacksCaOf(next, current, cluster));
}

bool HaveSameContent(const TlsFiles& one, const TlsFiles& other) {
  const auto content = [](const TlsFiles& of) {
    return std::tie(of.ca_pem, of.cert_pem, of.key_pem, of.crl_pem, of.configured);
  };
  return content(one) == content(other) &&
         one.kept_lists.has_value() == other.kept_lists.has_value();
}

// Returns RELOAD_FAILED if `next` must wait for an operator's reload. `valid_s` is the remaining
// lifetime of the current certificate.
//
// A script for a release without TlsWatch may copy another CA's files to one node after the other,
// and then reload all nodes together. Those releases do not have sync.tls.members.
absl::Status CheckUnattendedChange(const TlsFiles& current, const TlsFiles& next,
                                   const std::string& cluster, int64_t valid_s) {
  constexpr int64_t kExpiryMarginS = 60;
  if (!next.members.empty() || valid_s <= kExpiryMarginS) return absl::OkStatus();
  if (SwitchesCa(current, next, cluster)) {
    return AdvisedError(absl::StatusCode::kFailedPrecondition, codes::kReloadFailed,
                        "the new files switch to another CA, which would cut this node off from "
                        "members with the old files. Run `sotto reload` when all nodes have the "
                        "new files");
  }
  return absl::OkStatus();
}

}  // namespace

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
  SOTTO_ASSIGN_OR_RETURN(TlsFiles files, ReadTlsFiles(config_));
  SOTTO_RETURN_IF_ERROR(AddKeptLists(&files));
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
  absl::StatusOr<bool> applied = files.ok() ? ApplyUnattended(*files) : files.status();
  if (applied.ok()) {
    files_.stamp = stamp;
    return applied;
  }
  // An unusable certificate must not hold up a revocation.
  if (config_.tls.crl.empty()) return applied;
  const absl::StatusOr<std::string> list = ReadPublicFile("sync.tls.crl", config_.tls.crl);
  if (!list.ok() || StampTlsFiles(config_.tls) != stamp) return applied;
  TlsFiles with_list = files_;
  with_list.crl_pem = RevocationText(*list);
  ApplyUnattended(std::move(with_list)).IgnoreError();
  return applied;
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

absl::StatusOr<bool> TlsIdentity::ApplyUnattended(TlsFiles files) {
  SOTTO_RETURN_IF_ERROR(AddKeptLists(&files));
  if (HaveSameContent(files, files_)) return false;
  const int64_t valid_s = env_->View()->certificate_not_after_unix_s - env_->UnixS();
  SOTTO_RETURN_IF_ERROR(CheckUnattendedChange(files_, files, config_.node.cluster, valid_s));
  SOTTO_RETURN_IF_ERROR(Apply(files));
  return true;
}

absl::Status TlsIdentity::AddKeptLists(TlsFiles* next) const {
  next->kept_lists.reset();
  if (files_.crl_pem.empty() || files_.crl_pem == next->crl_pem) return absl::OkStatus();
  SOTTO_ASSIGN_OR_RETURN(
      const TrustStoreRef trust,
      TrustStore::Create(next->ca_pem, next->crl_pem, config_.node.cluster, 0,
                         env_->Trust()->issuers(), next->evicted + "\n" + env_->Tls().evicted));
  SOTTO_ASSIGN_OR_RETURN(KeptRevocations kept,
                         KeepRevocations(files_.crl_pem, next->crl_pem, *trust));
  if (kept.serials == 0) return absl::OkStatus();
  next->crl_pem = std::move(kept.pem);
  next->kept_lists =
      findings::kRevocationsKept.HarmlessIf(!kept.has_trusted_ca).Note(kept.serials, kept.example);
  return absl::OkStatus();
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
  kept_lists_ = files.kept_lists;
  return absl::OkStatus();
}

std::vector<CertificateSummary> TlsIdentity::Summaries() const {
  const MutexLock lock(mutex_);
  return summaries_;
}

void TlsIdentity::AddNotes(std::vector<HealthNote>* notes) const {
  const MutexLock lock(mutex_);
  if (kept_lists_) notes->push_back(*kept_lists_);
}

}  // namespace sotto
