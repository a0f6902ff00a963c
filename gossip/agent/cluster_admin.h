// The operator's commands for hosts, tokens, keys, the CA and leases.
//
// AgentAdmin implements them, and the admin API calls them. Tests use a double.
// Threads: any but the node's own. The calls block on the disk, the database and members.
#ifndef SOTTO_GOSSIP_AGENT_CLUSTER_ADMIN_H_
#define SOTTO_GOSSIP_AGENT_CLUSTER_ADMIN_H_

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/certs/member_certificate.h"
#include "gossip/agent/cost/request_cost.h"
#include "gossip/agent/diagnostics/reach_findings.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/groups/rule_change.h"
#include "gossip/agent/keys/key_admin.h"
#include "sotto/evict_order.h"
#include "sotto/node.h"

namespace sotto {

class CaAdmin;
class LeaseDriver;

struct LeaveOutcome {
  bool is_heard = false;      // the node finished announcing the leave in time
  bool is_forgotten = false;  // the members confirmed a reset
  bool keeps_row = false;     // the node could not delete its member row from the database
  bool is_answered = true;    // false: the node listed live members, and none of them answered
};

class ClusterAdmin {
 public:
  virtual ~ClusterAdmin() = default;

  // What the change would cost. The commands below do not check that themselves.
  virtual std::vector<HealthNote> Cost(const PlannedChange&) { return {}; }
  // Tells all members to forget a host. Returns false if one of them may not have been told.
  virtual absl::StatusOr<bool> Forget(std::string_view name) = 0;
  // Evicts a host, revokes its tokens and forgets it. The codes of evictor.h.
  virtual absl::StatusOr<EvictOutcome> Evict(const EvictOrder& order) = 0;
  // Asks `member` to ping this node. The codes of reverse_ping.h.
  virtual absl::StatusOr<PingResult> ReversePing(std::string_view member,
                                                 std::chrono::milliseconds timeout) = 0;
  // Asks all live members whom they can reach.
  virtual absl::StatusOr<ReachReport> Reach(std::chrono::milliseconds timeout) = 0;
  // Sorted by name.
  virtual std::vector<MemberCertificate> MemberCertificates() = 0;
  // The codes of IssuerService::Add.
  virtual absl::StatusOr<IssuerOutcome> AddIssuer(const std::string& name) = 0;
  // Deletes this node's CA key. Returns whether it had one.
  virtual absl::StatusOr<bool> RemoveIssuer(bool allow_last) = 0;
  // Creates a join token. This and the next three have the codes of TokenDesk.
  virtual absl::StatusOr<std::string> Invite(const InviteParams& params) = 0;
  // Revokes all of this issuer's tokens, and all group tokens.
  virtual absl::StatusOr<RevokeAllOutcome> EndInvitations() = 0;
  virtual absl::StatusOr<std::vector<TokenInfo>> ListTokens() = 0;
  virtual absl::StatusOr<UnconfirmedIssuers> RevokeToken(const std::string& id) = 0;
  // An empty `allow` lifts the limit. The codes of GroupKeeper::Set.
  virtual absl::StatusOr<RuleOutcome> SetGroupRule(const std::string& group,
                                                   const std::string& allow) = 0;
  virtual std::vector<GroupEntry> ListGroupRules() = 0;
  virtual KeyAdmin& keys() = 0;
  // These are null where the feature is not available.
  virtual CaAdmin* ca() { return nullptr; }
  virtual LeaseDriver* leases() { return nullptr; }
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_CLUSTER_ADMIN_H_
