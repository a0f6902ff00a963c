// The certificates of members and their role as issuers. Plain data.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_MEMBER_CERTIFICATE_H_
#define SOTTO_GOSSIP_AGENT_CERTS_MEMBER_CERTIFICATE_H_

#include <cstdint>
#include <string>

#include "gossip/agent/certs/certificate_summary.h"
#include "sotto/event.h"
#include "sotto/member.h"

namespace sotto {

// What a member signs with.
struct MemberCertificate {
  std::string member;
  MemberState state = MemberState::kAlive;
  bool is_self = false;
  CertificateSummary certificate;
  int64_t renewal_unix_s = 0;  // from when on the member asks for the next one
  std::string ca_key = "no";   // whether it is an issuer: "yes", "pending" or "no"
  std::string group = {};
  bool reads_ca_key = false;  // a replica that signs its own certificate; only replicas can tell
};

struct IssuerOutcome {
  bool is_done = false;
  std::string waiting_for;  // why the member does not have the CA key yet
  bool was_issuer = false;
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_MEMBER_CERTIFICATE_H_
