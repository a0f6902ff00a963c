#include "cmd/agent/enroll/issuer_admission.h"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "cmd/agent/certs/issuer_list.h"
#include "cmd/agent/enroll/replacement.h"
#include "crypto/pki/removal.h"
#include "gossip/base/status_macros.h"

namespace sotto {

NameReuse PlanIssuerName(const Invitations::Guest& applicant, const CertificateRef& last_issued,
                         const CertificateRef& in_use, const ClusterRecord& record,
                         int64_t now_unix_ms) {
  const bool is_repeat =
      last_issued != nullptr && KeyHashOf(last_issued->PublicKeyDer()) == applicant.key_hash;
  if (is_repeat) return {true, 0};
  int64_t admitted_ms = SupersededUntilMs(record, applicant.name);
  for (const CertificateRef& certificate : {last_issued, in_use}) {
    if (certificate != nullptr) admitted_ms = std::max(admitted_ms, AdmittedMs(*certificate));
  }
  for (const IssuerEntry& entry : IssuerEntries(record)) {
    if (entry.name == applicant.name) admitted_ms = std::max(admitted_ms, entry.admitted_ms);
  }
  return {true, admitted_ms == 0 ? 0 : std::max(admitted_ms, now_unix_ms)};
}

absl::Status RecordNewIssuer(AgentEnv& env, const Issuer& issuer, const CertificateIdentity& member,
                             int64_t admitted_ms) {
  SOTTO_ASSIGN_OR_RETURN(const CertificateRef ca,
                         Certificate::FromPem(issuer.authority().certificate_pem));
  const TrustStoreRef trust = env.Trust();
  const ClusterRecord& record = trust->record();
  const IssuerEntry next{member.name, admitted_ms, CaKeyId(*ca), IssuerState::kPending};
  std::vector<IssuerEntry> changes;
  if (!StateOf(next, record)) changes.push_back(next);
  const std::optional<Removal> removal = FindRemoval(record, member.name);
  for (IssuerEntry former : IssuerEntries(record)) {
    // A host that an operator evicted must keep raising EVICTED_ISSUER.
    const bool is_evicted = removal && former.admitted_ms <= removal->until_ms;
    if (former.name != next.name || former.ca != next.ca || former.admitted_ms >= admitted_ms ||
        former.state == IssuerState::kMoved || is_evicted) {
      continue;
    }
    former.state = IssuerState::kMoved;
    changes.push_back(former);
  }
  std::string lines;
  for (const IssuerEntry& change : changes) {
    SOTTO_ASSIGN_OR_RETURN(const std::string line,
                           issuer.SignEntry(member.cluster, EntryFor(change, record)));
    lines += line;
  }
  return lines.empty() ? absl::OkStatus() : PublishLines(env, lines);
}

}  // namespace sotto
