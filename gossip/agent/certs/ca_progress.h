// How far each host is in a CA rotation, and the health notes for what is unfinished.
//
// Threads: as plain functions, without I/O.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_CA_PROGRESS_H_
#define SOTTO_GOSSIP_AGENT_CERTS_CA_PROGRESS_H_

#include <map>
#include <string>
#include <vector>

#include "gossip/agent/certs/ca_admin.h"
#include "sotto/certificate.h"
#include "sotto/health_note.h"

namespace sotto {

// What this node knows about one host.
struct CaHost {
  bool is_live = false;
  bool lacks_capabilities = false;  // it is live, and may be unable to follow a rotation
  CertificateRef certificate;       // null: unknown, or no longer trusted
  std::string ca;                   // the fingerprint of the trusted CA that signed it, or empty
};
using CaHosts = std::map<std::string, CaHost>;

// The step of each host, judged by its certificate.
std::vector<CaStatus::Host> CaSteps(const TrustStore& trust, const CaHosts& hosts);
// The names of the hosts at `step`.
std::vector<std::string> HostsAt(const CaStatus& status, CaStep step);
// Empty in the phase kStable, unless there is a problem.
std::vector<HealthNote> CaNotes(const CaStatus& status);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_CA_PROGRESS_H_
