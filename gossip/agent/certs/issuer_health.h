// The warnings about issuers and renewals that every member derives from the cluster record and
// its member list. Threads: pure functions; times are arguments.
#ifndef SOTTO_GOSSIP_AGENT_CERTS_ISSUER_HEALTH_H_
#define SOTTO_GOSSIP_AGENT_CERTS_ISSUER_HEALTH_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "gossip/agent/certs/issuer_files.h"
#include "gossip/agent/certs/issuer_list.h"
#include "sotto/certificate.h"
#include "sotto/event.h"
#include "sotto/health_note.h"
#include "sotto/member.h"

namespace sotto {

// How long an issuer may be down, and a renewal late, without a warning.
inline constexpr int64_t kIssuerPatienceS = 3 * 86'400LL;

struct MemberFacts {
  MemberState state = MemberState::kAlive;
  CertificateRef certificate;  // null: not known
  int64_t in_state_s = 0;      // for how long it has been in `state`

  bool is_live() const { return IsLiving(state); }
};

struct IssuerFacts {
  TrustStoreRef trust;
  // At least this node, the issuers and the members that are due, even if they are forgotten.
  std::map<std::string, MemberFacts> members;
  bool has_ca_key = false;   // this node can sign
  bool was_renewed = false;  // an issuer has renewed this node's certificate
  IssuerContact contact;
  std::map<std::string, std::string> transfer_errors;  // by receiver, from this node's attempts
  int64_t up_s = 0;
  int64_t now_unix_s = 0;
  std::string cluster{};
};

// The member that `issuer` names. Null: it is unknown or forgotten, or another host has its name.
const MemberFacts* FindMember(const IssuerFacts& facts, const IssuerEntry& issuer);

// The issuers that are listed with the newest CA's key, apart from the host `except`.
struct OtherIssuers {
  std::vector<std::string> live, suspect, down;
};
OtherIssuers FindOtherIssuers(const IssuerFacts& facts, const std::string& except);

// Whether a company's CA is trusted beside sotto's, and no issuer is listed.
bool IsLeavingSottoCa(const TrustStore& trust);

// The contact to store now. With a live issuer it changes four times a day.
IssuerContact NextContact(const IssuerFacts& facts);

// Why a pending issuer does not have the CA key, and what helps.
std::string ExplainPending(const IssuerFacts& facts, const IssuerEntry& issuer);

// EVICTED_ISSUER, NO_ISSUER, ISSUER_ABSENT, ISSUER_PENDING, RENEWAL_OVERDUE.
std::vector<HealthNote> FindIssuerWarnings(const IssuerFacts& facts);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CERTS_ISSUER_HEALTH_H_
