#include "gossip/agent/certs/ca_reset.h"

#include <memory>
#include <utility>

#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/validity.h"
#include "gossip/agent/certs/effective_ca.h"
#include "gossip/agent/certs/tls_files.h"
#include "gossip/agent/groups/stored_rules.h"
#include "gossip/base/status_macros.h"

namespace sotto {
namespace {

absl::StatusOr<PemPair> IssueOwn(const PemPair& ca, const AgentConfig& config, int64_t unix_ms) {
  IssueRequest request;
  request.identity = {config.node.cluster, CertificateRole::kNode, config.node.name};
  request.admitted_unix_ms = unix_ms;
  request.not_before_unix_s = unix_ms / 1'000 - kBackdateS;
  request.not_after_unix_s = unix_ms / 1'000 + kMemberValidS;
  return IssueCertificate(ca, request);
}

}  // namespace

CaReset::CaReset(AgentEnv* env, Parts parts)
    : env_(*env),
      parts_(std::move(parts)),
      staged_(parts_.config.node.state_dir, CaChange::kCompromised) {}

absl::Status CaReset::Begin(const PemPair& ca) {
  SOTTO_ASSIGN_OR_RETURN(TlsFiles configured, ReadConfiguredTlsFiles(parts_.config));
  SOTTO_ASSIGN_OR_RETURN(const PemPair own, IssueOwn(ca, parts_.config, env_.UnixMs()));
  SOTTO_RETURN_IF_ERROR(StageGroupRules(env_, parts_.config.node.state_dir, ca));
  are_secrets_replaced_ = false;
  if (absl::Status written = staged_.Write(ca); !written.ok()) {
    staged_.Discard();
    return written;
  }
  // This write is the commit point.
  const std::string& state_dir = parts_.config.node.state_dir;
  absl::Status status =
      KeepReplacedCa(state_dir, configured.ca_pem, configured.cert_pem, ca.certificate_pem, own);
  if (status.ok()) return status;
  // If only the directory's flush failed, the next start uses the file. The reset must then finish.
  PemPair unused;
  UseReplacedCa(state_dir, &configured.ca_pem, &unused).IgnoreError();
  if (configured.ca_pem.starts_with(ca.certificate_pem)) return absl::OkStatus();
  staged_.Discard();
  return status;
}

// The order matters. The node stops trusting the old CA before the new key exists, and it can
// admit hosts only after the old tokens and keys are gone.
absl::Status CaReset::Finish() {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef ca, staged_.Read());
  SOTTO_RETURN_IF_ERROR(parts_.reload_tls());
  if (FindCa(*env_.Trust(), CaFingerprint(*ca->certificate())) == nullptr) {
    staged_.Discard();  // the daemon stopped before the commit point
    return absl::OkStatus();
  }
  StagedCa(parts_.config.node.state_dir, CaChange::kPlanned).Discard();
  if (!are_secrets_replaced_) SOTTO_RETURN_IF_ERROR(parts_.replace_secrets());
  are_secrets_replaced_ = true;
  SOTTO_RETURN_IF_ERROR(InstallStagedGroupRules(env_, parts_.config.node.state_dir));
  return staged_.Install();
}

}  // namespace sotto
