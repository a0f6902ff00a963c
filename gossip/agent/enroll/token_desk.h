// Creates, lists and revokes the join tokens of one issuer, and keeps them in step with the record.
//
// Threads: safe; blocks on the disk. Create and Revoke also wait for the members, so do not call
// them from a callback of the node.
#ifndef SOTTO_GOSSIP_AGENT_ENROLL_TOKEN_DESK_H_
#define SOTTO_GOSSIP_AGENT_ENROLL_TOKEN_DESK_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/agent/agent_env.h"
#include "gossip/agent/enroll/invitations.h"
#include "gossip/agent/enroll/token.h"
#include "gossip/base/mutex.h"

namespace sotto {

class TokenDesk {
 public:
  // The environment is borrowed. `may_admit` is EvictionGuard::CheckMayAdmit; it may be null.
  TokenDesk(AgentEnv* env, const std::string& state_dir, std::function<absl::Status()> may_admit)
      : env_(*env),
        state_dir_(state_dir),
        may_admit_(std::move(may_admit)),
        invitations_(state_dir) {}

  // Call it before an admission. Create calls it too.
  absl::Status CheckMayAdmit() const { return may_admit_ ? may_admit_() : absl::OkStatus(); }

  // NO_ISSUER; codes of Invitations::Add and CreateGroupToken; STATE_UNWRITABLE.
  // `rule_line` is the record line for params.allow. It is published with the token.
  absl::StatusOr<InviteToken> Create(const InviteParams& params, const std::string& rule_line = {});
  // This issuer's own tokens and all group tokens. NO_ISSUER.
  absl::StatusOr<std::vector<TokenInfo>> List();
  // NO_ISSUER; NOT_FOUND TOKEN_UNKNOWN.
  absl::StatusOr<UnconfirmedIssuers> Revoke(const std::string& id);
  // Revokes every unexpired token that List shows, and returns their number.
  absl::StatusOr<size_t> RevokeAll();
  // Also asks whether every issuer has the same record, and so no other group token. NO_ISSUER.
  absl::StatusOr<RevokeAllOutcome> RevokeAllAndConfirm();
  // Revokes the unexpired tokens that only this node accepts. It needs no CA key.
  absl::Status RevokeLocal();
  // Applies the record to the tokens, and adds to the record what it lacks.
  absl::Status Reconcile();
  // Changes whenever Reconcile could give another result.
  std::string ReconcileInputs() const;
  // Whether this node has tokens or the CA key.
  bool MayHaveTokens() const { return !invitations_.Stamp().empty() || !CaKeyStamp().empty(); }
  // Reconciles, then reports what the eviction of `name` did to this node's tokens.
  absl::StatusOr<RevokedTokens> RevokeTokensOf(const std::string& name);
  // The key to show to a joining host; empty if this node does not have it. `id` is that of the
  // host's group token, or empty.
  absl::StatusOr<PemPair> HostKey(const std::string& id);

  Invitations& invitations() { return invitations_; }
  const std::string& state_dir() const { return state_dir_; }

 private:
  std::string CaKeyStamp() const;

  AgentEnv& env_;
  const std::string state_dir_;
  const std::function<absl::Status()> may_admit_;
  Invitations invitations_;
  Mutex reconcile_mutex_;  // so that an older record never follows a newer one
};

}  // namespace sotto

#endif  // SOTTO_GOSSIP_AGENT_ENROLL_TOKEN_DESK_H_
