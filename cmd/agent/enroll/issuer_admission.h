// Admits a host that has the issuer secret (decision 0037). Such a host becomes an issuer, and may
// take any name that no live member has, because it usually replaces an issuer that lost its disk.
//
// Threads: as plain functions. Do not call RecordNewIssuer from a callback of the node.
#ifndef SOTTO_CMD_AGENT_ENROLL_ISSUER_ADMISSION_H_
#define SOTTO_CMD_AGENT_ENROLL_ISSUER_ADMISSION_H_

#include <cstdint>

#include "absl/status/status.h"
#include "cmd/agent/agent_env.h"
#include "cmd/agent/certs/issuer.h"
#include "cmd/agent/enroll/invitations.h"
#include "cmd/agent/enroll/name_reuse.h"
#include "crypto/pki/certificate.h"

namespace sotto {

// Which former certificates of the name must be revoked. The two certificates are as in NameFacts.
NameReuse PlanIssuerName(const Invitations::Guest& applicant, const CertificateRef& last_issued,
                         const CertificateRef& in_use, const ClusterRecord& record,
                         int64_t now_unix_ms);

// Does what `sotto issuer add` does, and records that the name's former issuers have moved to this
// admission. It can be repeated. Codes of Issuer::SignEntry and PublishLines.
absl::Status RecordNewIssuer(AgentEnv& env, const Issuer& issuer, const CertificateIdentity& member,
                             int64_t admitted_ms);

}  // namespace sotto

#endif  // SOTTO_CMD_AGENT_ENROLL_ISSUER_ADMISSION_H_
