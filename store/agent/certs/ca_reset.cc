#include "store/agent/certs/ca_reset.h"

#include <memory>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "crypto/pki/ca_rotation.h"
#include "crypto/pki/validity.h"
#include "gossip/base/clock.h"
#include "gossip/base/status_macros.h"
#include "store/agent/certs/tls_files.h"
#include "store/certificates/effective_ca.h"
#include "store/cluster_key.h"
#include "store/files/file_rules.h"

namespace sotto {
namespace {

absl::StatusOr<PemPair> IssueOwn(const PemPair& ca, const AgentConfig& config) {
  IssueRequest request;
  request.identity = {config.node.cluster, CertificateRole::kNode, config.node.name};
  request.admitted_unix_ms = UnixMillis();
  request.not_before_unix_s = UnixSeconds() - kBackdateS;
  request.not_after_unix_s = UnixSeconds() + kMemberValidS;
  return IssueCertificate(ca, request);
}

}  // namespace

CaReset::CaReset(Parts parts)
    : parts_(std::move(parts)), staged_(parts_.config.node.state_dir, CaChange::kCompromised) {}

absl::Status CaReset::Begin(const PemPair& ca) {
  SOTTO_ASSIGN_OR_RETURN(TlsFiles configured, ReadConfiguredTlsFiles(parts_.config));
  WipeText(&configured.key_pem);
  SOTTO_ASSIGN_OR_RETURN(PemPair own, IssueOwn(ca, parts_.config));
  const absl::Cleanup wipe = [&own] { WipeText(&own.key_pem); };
  SOTTO_RETURN_IF_ERROR(staged_.Write(ca));
  // This write is the commit point.
  const absl::Status status = KeepReplacedCa(parts_.config.node.state_dir, configured.ca_pem,
                                             configured.cert_pem, ca.certificate_pem, own);
  if (!status.ok()) staged_.Discard();
  return status;
}

// The order matters. The node stops trusting the old CA before the new key exists, and it can
// admit hosts only after the old tokens and keys are gone.
absl::Status CaReset::Finish() {
  SOTTO_ASSIGN_OR_RETURN(const CredentialsRef ca, staged_.Read());
  SOTTO_RETURN_IF_ERROR(parts_.reload_tls());
  if (FindCa(*parts_.node->Trust(), CaFingerprint(*ca->certificate())) == nullptr) {
    staged_.Discard();  // the daemon stopped before the commit point
    return absl::OkStatus();
  }
  StagedCa(parts_.config.node.state_dir, CaChange::kPlanned).Discard();
  SOTTO_RETURN_IF_ERROR(parts_.tokens->RevokeAll().status());
  SOTTO_RETURN_IF_ERROR(ReplaceClusterKey());
  return staged_.Install();
}

absl::Status CaReset::ReplaceClusterKey() {
  SOTTO_ASSIGN_OR_RETURN(const std::shared_ptr<KeyTable> table, parts_.keys->Table());
  SOTTO_ASSIGN_OR_RETURN(const ClusterKeyRef key, DrawClusterKey(parts_.config.node.cluster, 1));
  KeyContext& context = parts_.keys->reconciler().context();
  // The evictions in the table were signed by the former CA.
  KeyTable attached = context.orders.Attach(*table, TableOrders::IfForeign::kDiscard);
  SOTTO_RETURN_IF_ERROR(context.ReplaceAtOnce(attached, {key, 0, "ca rotate"}));
  return parts_.keys->DestroyOlderKeys();
}

}  // namespace sotto
