// Decides whether a token may give a new host a name that it has admitted before (decision 0031).
//
// The former host's certificates are revoked by an entry of kind `superseded` in the cluster
// record. Its subject is the name, its version is the last revoked admission time, and its value
// identifies the new host's key. It is not an eviction, so it revokes no token and rotates no key.
// Threads: as plain functions.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_NAME_REUSE_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_NAME_REUSE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "gossip/agent/enroll/invitations.h"
#include "sotto/certificate.h"
#include "sotto/node.h"

namespace sotto {

inline constexpr std::string_view kSupersededKind = "superseded";
// How long a name is reserved for a host that was admitted and has not appeared as a member.
inline constexpr int64_t kStartWithinS = 600;

// The `key_hash` of a guest with this public key.
std::string KeyHashOf(std::string_view public_key_der);

// Whether hosts that seem gone may be running beside other permanent members. The only permanent
// member cannot tell its isolation from a scale-in to zero, so it never counts as cut off.
// `delays_s` is the result of EphemeralDelays.
bool MayBeCutOff(const NodeView& view, const std::map<std::string, int64_t>& delays_s);

// What an issuer knows about a name that no live member has.
struct NameFacts {
  Invitations::Guest applicant;
  Invitations::Grant grant;
  CertificateRef last_issued;        // by this issuer; may be null
  CertificateRef in_use;             // by the member with the name; may be null
  std::optional<MemberState> state;  // in the member table
  bool is_awaited = false;           // the roster counts a permanent host of this name as dead
  int64_t now_unix_ms = 0;
  bool is_cut_off = false;  // the result of MayBeCutOff
  // By the steady clock, if this issuer admitted the name in the last kStartWithinS.
  std::optional<int64_t> admitted_ago_ms = std::nullopt;
};

struct NameReuse {
  bool is_own = false;  // the token admitted the name's last host, and may admit the applicant
  // Up to which admission time the name's certificates must be revoked first. 0: none must be.
  int64_t revoke_until_ms = 0;
};

// NAME_TAKEN: the name is the token's own, but its host has neither left nor been forgotten.
// ISSUER_NOT_SYNCED: the issuer is cut off, so it cannot know that.
absl::StatusOr<NameReuse> PlanNameReuse(const NameFacts& facts, const ClusterRecord& record);

RecordEntry SupersededEntry(const Invitations::Guest& successor, int64_t until_ms);
// 0 if the name was never reused.
int64_t SupersededUntilMs(const ClusterRecord& record, std::string_view name);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_NAME_REUSE_H_
