// Creates, lists and revokes the join tokens of one issuer, and keeps them in step with the record.
//
// Threads: safe; blocks on the disk. Create and Revoke also wait for the members, so do not call
// them from a callback of the node.
#ifndef SOTTO_STORE_ENROLL_TOKEN_DESK_H_
#define SOTTO_STORE_ENROLL_TOKEN_DESK_H_

#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "gossip/node.h"
#include "store/enroll/invitations.h"
#include "store/enroll/token.h"

namespace sotto {

class TokenDesk {
 public:
  explicit TokenDesk(const std::string& state_dir)
      : state_dir_(state_dir), invitations_(state_dir) {}

  // NO_ISSUER; codes of Invitations::Add and CreateGroupToken; STATE_UNWRITABLE.
  absl::StatusOr<InviteToken> Create(Node& node, const InviteParams& params);
  // This issuer's own tokens and all group tokens. NO_ISSUER.
  absl::StatusOr<std::vector<TokenInfo>> List(Node& node);
  // NO_ISSUER; NOT_FOUND TOKEN_UNKNOWN.
  absl::StatusOr<UnconfirmedIssuers> Revoke(Node& node, const std::string& id);
  // Revokes every unexpired token that List shows, and returns their number.
  absl::StatusOr<size_t> RevokeAll(Node& node);
  // Applies the record to the tokens, and adds to the record what it lacks.
  absl::Status Reconcile(Node& node);
  // The key to show to the hosts of a group token; empty if this node does not have it.
  absl::StatusOr<PemPair> GroupHostKey(Node& node, const std::string& id);

  Invitations& invitations() { return invitations_; }

 private:
  const std::string state_dir_;
  Invitations invitations_;
  std::mutex reconcile_mutex_;  // so that an older record never follows a newer one
};

}  // namespace sotto

#endif  // SOTTO_STORE_ENROLL_TOKEN_DESK_H_
