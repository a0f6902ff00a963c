// Group tokens: long-lived join tokens that every issuer accepts (decision 0031).
//
// Each is one entry of the cluster record. An issuer also keeps a copy in its `invitations` file,
// with the token's hosts, so that evictions revoke it like any other token.
// Threads: as plain functions. They block on the disk.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_GROUP_TOKENS_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_GROUP_TOKENS_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/certs/issuer.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/enroll/preshared_token.h"
#include "gossip/agent/enroll/token.h"
#include "sotto/certificate.h"

namespace sotto {

inline constexpr int64_t kGroupTokenValidMaxS = 36'500 * 86'400LL;
inline constexpr int64_t kEphemeralMaxS = 86'400;

// Completes `token`, which has its addresses, and returns the signed line for the record.
// INVITATION_INVALID, INVITATIONS_FULL, ISSUER_UNSUPPORTED.
absl::StatusOr<std::string> CreateGroupToken(const TrustStore& trust, const std::string& creator,
                                             const Issuer& issuer, const InviteParams& params,
                                             int64_t now_unix_ms, InviteToken* token);

// The signed line that adds a pre-shared token to the record. ISSUER_UNSUPPORTED.
absl::StatusOr<std::string> PresharedTokenLine(const Issuer& issuer,
                                               const CertificateIdentity& self,
                                               const PresharedToken& token);
// Nothing unless `id` is that of a pre-shared token in the record.
std::optional<JoinRole> PresharedRoleOf(const ClusterRecord& record, const std::string& id);

// Brings the issuer's copies up to date with the record and the members. Deletes the issued
// certificates of the hosts that the copies no longer have room for.
absl::Status CopyGroupTokens(const ClusterRecord& record,
                             const std::vector<Invitations::GroupHost>& members, int64_t now_unix_s,
                             const Issuer& issuer, const std::string& state_dir,
                             Invitations& invitations);
// The signed lines that the record lacks: revocations, and host keys encrypted under a new CA.
// A revocation has `now_unix_ms` as its provisional time (revocation_dating.h).
absl::StatusOr<std::string> GroupTokenUpdates(const TrustStore& trust, const Issuer& issuer,
                                              int64_t now_unix_ms, Invitations& invitations);
// The signed line that revokes an unused token; empty if the record lacks it. It needs no disk.
absl::StatusOr<std::string> GroupTokenRevocation(const TrustStore& trust, const Issuer& issuer,
                                                 const std::string& id);

// When each token was revoked, in Unix milliseconds, by id. Only final times are included.
std::map<std::string, int64_t> TokenRevocationTimes(const ClusterRecord& record);
// The same for the revocations that still await their final time.
std::map<std::string, int64_t> ProvisionalRevocationTimes(const ClusterRecord& record);
// The signed lines that give `times` to those of these revocations that are still provisional.
absl::StatusOr<std::string> FinalRevocations(const TrustStore& trust, const Issuer& issuer,
                                             const std::map<std::string, int64_t>& times);

// Revoked and expired tokens count too.
bool HasTokenOfGroup(const ClusterRecord& record, const std::string& group);

// The longest delay of any group token's ephemeral hosts, in seconds. 0: there is none.
int64_t LongestEphemeralDelay(const ClusterRecord& record);

// Fills in what only the record knows about the group tokens among `tokens`.
void DescribeGroupTokens(const ClusterRecord& record, std::vector<TokenInfo>* tokens);

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_GROUP_TOKENS_H_
